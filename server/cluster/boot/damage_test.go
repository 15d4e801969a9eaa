package boot_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// malformed contains an invalid record for each bucket and each kind of key. The replicated state cannot be loaded from such a record.
var malformed = map[string]backend.Op{
	"revision":          {Bucket: schema.Key, Key: []byte("\x00\x00\x00\x00\x00\x00\x00\x05_\x00\x00\x00\x00\x00\x00\x00\x00"), Value: []byte("\xff\xff")},
	"lease":             {Bucket: schema.Lease, Key: schema.Uint64(77), Value: []byte("\xff\xff")},
	"alarm":             {Bucket: schema.Alarm, Key: []byte("\xff\xff")},
	"auth revision":     {Bucket: schema.Auth, Key: []byte(schema.AuthRevision), Value: []byte("7")},
	"user":              {Bucket: schema.AuthUsers, Key: []byte("ann"), Value: []byte("\xff\xff")},
	"role":              {Bucket: schema.AuthRoles, Key: []byte("reader"), Value: []byte("\xff\xff")},
	"member":            {Bucket: schema.Members, Key: []byte("77"), Value: []byte("{")},
	"removed member":    {Bucket: schema.MembersRemoved, Key: []byte("no ID"), Value: []byte(schema.MemberRemoved)},
	"downgrade":         {Bucket: schema.Cluster, Key: []byte(schema.ClusterDowngrade), Value: []byte("{")},
	"compaction":        {Bucket: schema.Meta, Key: []byte(schema.MetaFinishedCompaction), Value: []byte("7")},
	"time of revisions": {Bucket: schema.Upkeep, Key: []byte(schema.UpkeepTimeline + "short"), Value: []byte("7")},
	"schedule":          {Bucket: schema.Upkeep, Key: []byte(schema.UpkeepMaintenanceState), Value: []byte("\xff\xff")},
}

// damages returns functions that damage the database of a stopped member. The keys describe the damage.
func damages() map[string]func(t *testing.T, path string) {
	all := map[string]func(t *testing.T, path string){
		"bit in a branch page": func(t *testing.T, path string) { flipInPage(t, path, 1) },
		"bit in a leaf page":   func(t *testing.T, path string) { flipInPage(t, path, 2) },
	}
	for name, op := range malformed {
		all[name] = func(t *testing.T, path string) {
			if err := backend.Edit(path, []backend.Op{op}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return all
}

// flipInPage flips a bit in the number of elements of every page of a kind. Changing only one page is not enough, because it may be free.
func flipInPage(t *testing.T, path string, kind uint16) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	flipped := 0
	for page := data; len(page) > 0; page = page[os.Getpagesize():] {
		if binary.LittleEndian.Uint16(page[8:]) == kind {
			page[11] ^= 0x40
			flipped++
		}
	}
	if flipped == 0 {
		t.Fatalf("no page of kind %d", kind)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// fill writes enough keys for a branch page, and at least one record to each bucket.
func fill(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for i := range 60 {
		c.Put(fmt.Sprintf("k%d", i), strings.Repeat("v", 500))
	}
	lease, err := c.Client().Grant(t.Context(), 3600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().Put(t.Context(), "leased", "v", clientv3.WithLease(lease.ID)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Client().RoleAdd(t.Context(), "reader"); err != nil {
		t.Fatal(err)
	}
}

// setAside returns the content of the damaged database that the member has renamed, and removes that file.
func setAside(t *testing.T, m *cluster.Member) []byte {
	t.Helper()
	aside, err := filepath.Glob(m.DatabaseFile() + ".damaged-*")
	if err != nil || len(aside) != 1 {
		t.Fatalf("set aside: %q, %v", aside, err)
	}
	data, err := os.ReadFile(aside[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(aside[0]); err != nil {
		t.Fatal(err)
	}
	return data
}

// The only member of a cluster rebuilds a damaged database from the log, and keeps the damaged file. This works if the structure of the
// file is damaged, and also if only a record is invalid.
func TestLoneMemberRebuildsDamagedDatabase(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		fill(t, c)
		revision := m.Server().Revision()
		for name, damage := range damages() {
			m.Stop()
			damage(t, m.DatabaseFile())
			damaged, err := os.ReadFile(m.DatabaseFile())
			if err != nil {
				t.Fatal(err)
			}
			if err := m.TryStart(); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			m.WaitReady()
			leases, err := c.Client().Leases(t.Context())
			if value, _ := c.Get("k59"); len(value) != 500 || m.Server().Revision() != revision || err != nil || len(leases.Leases) != 1 {
				t.Errorf("%s: k59 is %q at revision %d, want revision %d; leases %v, %v", name, value, m.Server().Revision(), revision, leases, err)
			}
			if !bytes.Equal(setAside(t, m), damaged) {
				t.Errorf("%s: the damaged file was changed", name)
			}
		}
	})
}

// A note says that the database was found to be damaged while it was in use, so the member should fetch the state of another member. The
// only member of a cluster must start nevertheless, even with --rebuild-from-peers. It keeps the checkpoint of the key
// index, whose checksums can find the damage.
func TestLoneMemberStartsDespiteNote(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		m := c.Member(0)
		c.Put("k", "v")
		m.Stop()
		m.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
		dir := boot.NewDir(&config.Config{DataDir: m.DataDir()})
		if err := dir.WriteNote(vfs.OS{}, boot.Note{Reason: "an entry cannot be applied"}); err != nil {
			t.Fatal(err)
		}
		m.Restart()
		if value, _ := c.Get("k"); value != "v" {
			t.Errorf("k is %q", value)
		}
		if _, err := os.Stat(dir.IndexCheckpoint()); err != nil {
			t.Errorf("the checkpoint is gone: %v", err)
		}
	})
}

// One of three members does not start from a damaged database. With --rebuild-from-peers, it fetches the database of another member.
func TestMemberOfThreeReplacesDamagedDatabase(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(3))
		fill(t, c)
		m := c.Follower()
		for name, damage := range damages() {
			m.Stop()
			damage(t, m.DatabaseFile())
			if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "--rebuild-from-peers") {
				t.Fatalf("%s: %v", name, err)
			}
			m.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = true })
			m.Restart()
			resp, err := m.Client().Get(t.Context(), "k59")
			if err != nil || resp.Count != 1 {
				t.Errorf("%s: k59 is %v, %v", name, resp, err)
			}
			setAside(t, m)
			m.Reconfigure(func(cfg *config.Config) { cfg.RebuildFromPeers = false })
		}
	})
}
