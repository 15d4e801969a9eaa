// Package buckets tests the backups of real processes in an S3 server, which `make peer` builds.
package buckets

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

const bucketKey, bucketSecret = "upkeep-test", "upkeep-test-secret"

// startBucket starts a real server with the S3 API, and returns the location of an empty bucket.
func startBucket(t *testing.T) string {
	t.Helper()
	root, address := t.TempDir(), ports.Address(t)
	data, attributes := filepath.Join(root, "data"), filepath.Join(root, "attributes")
	for _, dir := range []string{data, attributes} {
		check(t, os.MkdirAll(dir, 0o700))
	}
	proc.Spawn(t, exec.Command(proc.Peer(t, "s3"), "--listen", address, "--access", bucketKey, "--secret", bucketSecret,
		"--data", data, "--attributes", attributes))
	wait.Until(t, "the S3 server", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	client, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4(bucketKey, bucketSecret, "")})
	check(t, err)
	check(t, client.MakeBucket(context.Background(), "backups", minio.MakeBucketOptions{}))
	return fmt.Sprintf("s3://backups/cluster-a?endpoint=http://%s&region=us-east-1&path-style=true", address)
}

// startMetadata serves credentials that are valid for a few seconds, like the metadata service of a container. It
// returns a counter of the requests.
func startMetadata(t *testing.T) *atomic.Int64 {
	t.Helper()
	given := &atomic.Int64{}
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "the machine's own" {
			http.Error(w, "who are you?", http.StatusForbidden)
			return
		}
		given.Add(1)
		_ = json.NewEncoder(w).Encode(map[string]any{ // if this fails, the client of the service reports an error
			"Code": "Success", "AccessKeyId": bucketKey, "SecretAccessKey": bucketSecret, "Expiration": time.Now().Add(3 * time.Second),
		})
	}))
	t.Cleanup(service.Close)
	for name, value := range map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": service.URL + "/credentials", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "the machine's own",
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SHARED_CREDENTIALS_FILE": "/nowhere",
	} {
		t.Setenv(name, value)
	}
	return given
}

// bucketTest is a cluster that writes its backups to a bucket.
type bucketTest struct {
	*testing.T
	c        *proc.Cluster
	location string
}

// waitBackups lists the backups until the function done returns true, and returns the last list. It also sets the
// policy once per second, because this makes the leader check at once whether a backup is due. Otherwise, an idle
// leader checks only every half minute.
func (b bucketTest) waitBackups(what string, done func(full, incremental []*upkeeppb.Backup) bool) (backups []*upkeeppb.Backup) {
	b.Helper()
	client := upkeeppb.NewUpkeepClient(b.c.Members[1].Client().ActiveConnection())
	last := time.Time{}
	wait.Until(b.T, what, func() bool {
		settle := int64(0)
		if time.Since(last) > time.Second {
			last = time.Now()
			_, err := client.SetPolicy(b.Context(), &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{Settle: &settle}})
			check(b, err)
		}
		r, err := client.ListBackups(b.Context(), &upkeeppb.ListBackupsRequest{})
		check(b, err)
		var full, incremental []*upkeeppb.Backup
		for _, m := range r.Backups {
			if m.Kind == string(backup.Full) {
				full = append(full, m)
			} else {
				incremental = append(incremental, m)
			}
		}
		backups = r.Backups
		return done(full, incremental)
	})
	return backups
}

// quiet turns off scheduled backups, waits until no backup is in progress, and returns all existing backups.
func (b bucketTest) quiet() []*upkeeppb.Backup {
	b.Helper()
	client := upkeeppb.NewUpkeepClient(b.c.Members[1].Client().ActiveConnection())
	_, err := client.SetPolicy(b.Context(), &upkeeppb.SetPolicyRequest{Policy: &schedulepb.Policy{
		Backup: &schedulepb.BackupPolicy{Destination: b.location + "&credentials=iam"},
	}})
	check(b, err)
	wait.Until(b.T, "the last backup", func() bool {
		status, err := client.Status(b.Context(), &upkeeppb.StatusRequest{})
		check(b, err)
		return status.Open == nil
	})
	r, err := client.ListBackups(b.Context(), &upkeeppb.ListBackupsRequest{})
	check(b, err)
	if len(r.Problems) > 0 {
		b.Errorf("the repository has problems: %v", r.Problems)
	}
	return r.Backups
}

// upkeepctl runs upkeepctl with the given arguments and returns its output. It gets the credentials for the bucket from
// its environment, not from the metadata service.
func (b bucketTest) upkeepctl(args ...string) string {
	b.Helper()
	cmd := exec.Command(proc.Build(b, "upkeepctl"), append([]string{"--endpoints", b.c.Endpoints()}, args...)...)
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+bucketKey, "AWS_SECRET_ACCESS_KEY="+bucketSecret)
	return proc.Run(b, cmd)
}

func (b bucketTest) put(key, value string) (revision int64) {
	b.Helper()
	resp, err := b.c.Client().Put(b.Context(), key, value)
	check(b, err)
	return resp.Header.Revision
}

// TestBucketOfACluster: a cluster writes scheduled backups to a bucket, with credentials from a metadata service. Full
// backups must be verified and the oldest ones deleted, and every revision in the bucket must be restorable.
func TestBucketOfACluster(t *testing.T) {
	location := startBucket(t)
	given := startMetadata(t)
	b := bucketTest{t, proc.Start(t, proc.Build(t, "upkeep"), 3, append(proc.Steady(), "--upkeep-backup-to", location+"&credentials=iam",
		"--upkeep-backup-incremental-interval=1s", "--upkeep-backup-full-interval=4s", "--upkeep-backup-keep-count=2",
		"--upkeep-settle=0s", "--upkeep-check-interval=0")...), location}
	b.put("k", "first")
	first := b.waitBackups("the first full backup", func(full, _ []*upkeeppb.Backup) bool { return len(full) > 0 })[0]
	b.waitBackups("a full backup when the next is due, and the first one removed", func(full, _ []*upkeeppb.Backup) bool {
		b.put("other", "changes")
		return len(full) == 2 && full[0].Id != first.Id
	})
	good := b.put("k", "good")
	b.put("k", "bad")
	b.waitBackups("an incremental backup with that revision", func(_, incremental []*upkeeppb.Backup) bool {
		// An incremental backup is taken only if something has changed since the last backup, which may be a full one.
		b.put("other", "changes")
		n := len(incremental)
		return n > 0 && incremental[n-1].ToRevision > good
	})
	for _, m := range b.quiet() {
		want := map[string]string{string(backup.Full): backup.MethodRestored, string(backup.Incremental): backup.MethodRead}[m.Kind]
		if v := m.Verification; v.GetMethod() != want || v.GetError() != "" {
			t.Errorf("%s: %v, want %s", m.Id, v, want)
		}
	}
	if given.Load() < 2 {
		t.Errorf("temporary credentials were requested only %d times", given.Load())
	}
	if out := b.upkeepctl("backup", "verify"); !strings.Contains(out, ": good, restored in ") {
		t.Errorf("backup verify: %s", out)
	}
	if there, here := b.upkeepctl("backup", "list"), b.upkeepctl("backup", "list", "--repository", location); !strings.Contains(there, "incremental") || !strings.Contains(here, "incremental") {
		t.Errorf("the cluster lists\n%s\nupkeepctl lists without the cluster\n%s", there, here)
	}
	dir, peer := filepath.Join(t.TempDir(), "data"), "http://"+ports.Address(t)
	b.upkeepctl("restore", "--from", location, "--to-revision", fmt.Sprint(good), "--data-dir", dir, "--name", "m0",
		"--initial-cluster", "m0="+peer, "--initial-advertise-peer-urls", peer)
	m := proc.Single(t, proc.Build(t, "upkeep"), dir, peer)
	resp, err := m.Client().Get(t.Context(), "k")
	check(t, err)
	if len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != "good" || resp.Kvs[0].ModRevision != good {
		t.Errorf("restored: %v, want revision %d", resp.Kvs, good)
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
