package command

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// distantArchive is a store that, once it has archived an object, needs a minute for each listing.
type distantArchive struct {
	backup.Store
	archived atomic.Pointer[string]
}

func (s *distantArchive) List(ctx context.Context) ([]backup.ObjectInfo, error) {
	objects, err := s.Store.List(ctx)
	if s.archived.Load() == nil {
		return objects, err
	}
	for n := range objects {
		objects[n].Modified = objects[n].Modified.Add(time.Second) // the member has to read the manifests again
	}
	select {
	case <-time.After(time.Minute):
		return objects, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *distantArchive) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if archived := s.archived.Load(); archived != nil && name == *archived {
		return nil, fmt.Errorf("%s: %w", name, backup.ErrArchived)
	}
	return s.Store.Get(ctx, name)
}

func TestListWaitsForTheBucketAndWarnsOfItsArchive(t *testing.T) {
	dir := t.TempDir()
	var oldest string
	check := func(t *testing.T, out, errOut string) {
		t.Helper()
		id := strings.TrimSuffix(oldest, ".json")
		mustSay(t, errOut, "Warning: the manifest of backup "+id+" is archived")
		if !strings.Contains(out, ", full, ") || strings.Contains(out, id) {
			t.Errorf("want only the readable backups: %s", out)
		}
	}
	inVirtualTime(t, func(t *testing.T, _ *network) {
		files, err := backup.OpenStore(dir)
		if err != nil {
			t.Fatal(err)
		}
		store := &distantArchive{Store: files}
		open := func(string) (backup.Store, error) { return store, nil }
		c := cluster.Start(t, cluster.Members(1), backupsTo(dir), cluster.Clients(server.Clients{OpenBackups: open}))
		runAt(t, c, "backup run --full")
		c.Put("k", "v")
		runAt(t, c, "backup run --full")
		manifests, _ := filepath.Glob(filepath.Join(dir, "*.json")) // the pattern is valid
		oldest = filepath.Base(manifests[0])
		store.archived.Store(&oldest)
		out, errOut := runAt(t, c, "backup list")
		check(t, out, errOut)

		n := &network{t: t, host: c.Network().Host("127.0.9.9")}
		_, _, errOut = n.run("backup list --command-timeout=10s", "--endpoints", c.Leader().ClientURL())
		mustSay(t, errOut, "in time")
	})
	var out, errOut strings.Builder
	args := []string{"backup", "list", "--repository", readOnlyBucket(t, dir, filepath.Join(dir, oldest))}
	if code := Run(args, strings.NewReader(""), &out, &errOut); code != exitOK {
		t.Errorf("exit code %d: %s", code, &errOut)
	}
	check(t, out.String(), errOut.String())
}

// Although the command has no time limit, it gives up on a member that never completes the connection.
func TestListFromASilentMember(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		start := time.Now()
		code, _, errOut := n.run("backup list", "--endpoints", n.listen().Addr().String())
		if took := time.Since(start); code != exitError || took > time.Minute {
			t.Errorf("exit code %d after %v: %s", code, took, errOut)
		}
	})
}
