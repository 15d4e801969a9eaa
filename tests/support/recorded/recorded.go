// Package recorded stores the data directories of stopped members in small files. Tests can start members from these directories without the
// program that wrote them.
//
//	recorded.Pack("m0.etcd", "testdata/plain.tar.gz") // once, after the program has written the directory
//	dir := recorded.Unpack(t, "testdata/plain.tar.gz")
//
// Describe returns the contents of a cluster as text. A test can compare this text with the one from the time of the recording.
package recorded

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// segmentBytes is the size of a log segment. etcd allocates this space in advance. Pack does not store the part that is still empty.
const segmentBytes = 64_000_000

// Pack stores a directory in a compressed file.
func Pack(dir, file string) error {
	var packed bytes.Buffer
	compressed, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	if err != nil {
		return err
	}
	archive := tar.NewWriter(compressed)
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(path, ".tmp") { // .tmp is an empty segment that was allocated in advance
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if strings.HasSuffix(path, ".wal") {
			content = bytes.TrimRight(content, "\x00")
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if err := archive.WriteHeader(&tar.Header{Name: filepath.ToSlash(name), Mode: 0o600, Size: int64(len(content))}); err != nil {
			return err
		}
		_, err = archive.Write(content)
		return err
	})
	if err := errors.Join(err, archive.Close(), compressed.Close()); err != nil {
		return err
	}
	return os.WriteFile(file, packed.Bytes(), 0o600)
}

// Unpack restores a directory that Pack has stored, and returns its path. The directory is removed with the test.
func Unpack(t testing.TB, file string) string {
	t.Helper()
	dir := t.TempDir()
	if err := unpack(file, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func unpack(file, dir string) error {
	packed, err := os.Open(file)
	if err != nil {
		return err
	}
	defer packed.Close()
	compressed, err := gzip.NewReader(packed)
	if err != nil {
		return err
	}
	archive := tar.NewReader(compressed)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return err
		}
		path := filepath.Join(dir, filepath.FromSlash(header.Name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return err
		}
		if strings.HasSuffix(path, ".wal") {
			if err := os.Truncate(path, segmentBytes); err != nil {
				return err
			}
		}
	}
}

// Describe returns a text with one line for each lease, alarm, user, role and member of a cluster, and one with the hash of its history. The
// data comes from the member at endpoint. The text does not contain client URLs, because they change with each start. It also does not say
// which members are learners, because etcd 3.4 reports this incorrectly.
func Describe(ctx context.Context, client *clientv3.Client, endpoint string) (string, error) {
	d := describer{ctx: ctx, client: client}
	if _, err := client.Get(ctx, "x"); err != nil { // a linearizable read, so that the member catches up
		return "", err
	}
	hash, err := client.HashKV(ctx, endpoint, 0)
	if err != nil {
		return "", err
	}
	d.line("revision %d, compacted at %d, hash %d", hash.Header.Revision, hash.CompactRevision, hash.Hash)
	err = errors.Join(d.leases(), d.alarms(), d.users(), d.members())
	return d.text.String(), err
}

type describer struct {
	ctx    context.Context
	client *clientv3.Client
	text   strings.Builder
}

func (d *describer) line(format string, args ...any) { fmt.Fprintf(&d.text, format+"\n", args...) }

func (d *describer) leases() error {
	leases, err := d.client.Leases(d.ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(leases.Leases, func(a, b clientv3.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
	for _, l := range leases.Leases {
		one, err := d.client.TimeToLive(d.ctx, l.ID, clientv3.WithAttachedKeys())
		if err != nil {
			return err
		}
		d.line("lease %x of %d s for %q", l.ID, one.GrantedTTL, one.Keys)
	}
	return nil
}

func (d *describer) alarms() error {
	alarms, err := d.client.AlarmList(d.ctx)
	if err != nil {
		return err
	}
	for _, a := range alarms.Alarms {
		d.line("alarm %s of member %x", a.Alarm, a.MemberID)
	}
	return nil
}

func (d *describer) users() error {
	users, err := d.client.UserList(d.ctx)
	if err != nil {
		return err
	}
	for _, name := range users.Users {
		user, err := d.client.UserGet(d.ctx, name)
		if err != nil {
			return err
		}
		d.line("user %s: %q", name, user.Roles)
	}
	roles, err := d.client.RoleList(d.ctx)
	if err != nil {
		return err
	}
	for _, name := range roles.Roles {
		role, err := d.client.RoleGet(d.ctx, name)
		if err != nil {
			return err
		}
		for _, p := range role.Perm {
			d.line("role %s: %s from %q to %q", name, p.PermType, p.Key, p.RangeEnd)
		}
	}
	return nil
}

func (d *describer) members() error {
	members, err := d.client.MemberList(d.ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(members.Members, func(a, b *pb.Member) int { return cmp.Compare(a.ID, b.ID) })
	for _, m := range members.Members {
		d.line("member %x %q at %q", m.ID, m.Name, m.PeerURLs)
	}
	return nil
}
