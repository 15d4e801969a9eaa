package lineage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

func TestAfter(t *testing.T) {
	const service = "db.shop.svc.cluster.local"
	known := Record{Cluster: 7, Lineage: 8}
	pod := func(host string) Start {
		return Start{Cluster: 7, Revision: 5, Term: 2, Service: service, PeerURLs: []string{"http://" + host + ":2380"}}
	}
	for name, test := range map[string]struct {
		before Record
		start  Start
		want   uint64
	}{
		"a restart":                   {known, Start{Cluster: 7, Revision: 5, Term: 2}, 8},
		"a founder":                   {Record{}, Start{Cluster: 7, Revision: 1, Term: 1}, 0},
		"a directory of etcd":         {Record{}, Start{Cluster: 7, Revision: 5, Term: 2}, 0},
		"the file of another cluster": {known, Start{Cluster: 9, Revision: 5, Term: 2}, 0},
		"a restored directory":        {Record{}, Start{Cluster: 7, Revision: 5, Term: 1}, restored(7, 5, 0)},
		"restored again":              {Record{Cluster: 7, Next: 9}, Start{Cluster: 7, Revision: 5, Term: 1}, 9},
		"a leader was faster":         {Record{Cluster: 7, Lineage: 8, Next: 9}, Start{Cluster: 7, Term: 2}, 8},
		"a pod":                       {known, pod("db-0." + service), 8},
		"a pod with another domain":   {known, pod("db-0.db.shop.svc.example"), 8},
		"a machine becomes a pod":     {known, pod("10.0.0.1"), 8},
		"a pod in another namespace":  {known, pod("db-0.db.test.svc.cluster.local"), Copied(7, []string{service})},
		"a pod of another release":    {Record{}, pod("old-0.old.shop.svc.cluster.local"), Copied(7, []string{service})},
	} {
		if got := test.before.After(test.start); got != test.want {
			t.Errorf("%s: lineage %x, want %x", name, got, test.want)
		}
	}
	force := Start{Cluster: 7, Forced: true}
	if first := known.After(force); Match(first, known.Lineage) || Match(first, known.After(force)) {
		t.Errorf("forcing leads to lineage %x, which is not new", first)
	}
}

func TestDamagedFileCountsAsNone(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "lineage.json"), []byte(`{"cluster":7,"lineage":`), 0o600); err != nil {
		t.Fatal(err)
	}
	if r, err := Read(vfs.OS{}, dir); err != nil || r.Cluster != 0 {
		t.Errorf("read %+v, %v", r, err)
	}
}
