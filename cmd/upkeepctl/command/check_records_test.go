package command

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// A snapshot has a valid checksum and intact keys, but one of Upkeep's own records is corrupt. The check must say so,
// and a restored member must start.
func TestCorruptOwnRecord(t *testing.T) {
	for name, key := range map[string][]byte{
		"schedule":  []byte(schema.UpkeepMaintenanceState),
		"event":     schema.Numbered(schema.UpkeepMaintenanceEvents, 1),
		"sample":    schema.Numbered(schema.UpkeepTimeline, 1),
		"barrier":   []byte(schema.UpkeepRestoreBarrier),
		"origin":    []byte(schema.UpkeepRestoredFrom),
		"plain log": []byte(schema.UpkeepPlainLog),
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, n *network) {
				original := cluster.Start(t, cluster.Members(1))
				original.Put("k", "v")
				prints(t, original, policySet+"--retention 1h")
				prints(t, original, policySet+"--quota 3GiB")
				file := filepath.Join(t.TempDir(), "snapshot.db")
				original.Member(0).Snapshot(file)
				prints(t, original, "check "+file, "is sound")

				editSnapshot(t, file, backend.Op{Bucket: schema.Upkeep, Key: key, Value: []byte("\xff\xff")})
				_, out, errOut := n.run("check " + file)
				mustSay(t, out+errOut, "cannot be decoded", "is corrupt")

				restored := cluster.Start(t, cluster.Members(1), cluster.Restored(file))
				if value, _ := restored.Get("k"); value != "v" {
					t.Errorf("the restored value is %q", value)
				}
				prints(t, restored, "maintenance pause")
				events := restored.Events(0)
				for i := 1; i < len(events); i++ {
					if events[i].Sequence <= events[i-1].Sequence {
						t.Fatalf("the events are out of order: %v", events)
					}
				}
			})
		})
	}
}

// editSnapshot changes the database in a snapshot file, and renews its checksum.
func editSnapshot(t *testing.T, file string, op backend.Op) {
	t.Helper()
	if err := backend.Edit(file, []backend.Op{op}); err != nil {
		t.Fatal(err)
	}
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	content = content[:len(content)/512*512] // without the old checksum
	sum := sha256.Sum256(content)
	if err := os.WriteFile(file, append(content, sum[:]...), 0o600); err != nil {
		t.Fatal(err)
	}
}
