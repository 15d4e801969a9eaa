package adoption

import (
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/server/state/membership"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// Because of defects in etcd, the database may contain a removed member, or a voter as a learner. Upkeep must start nevertheless, with the
// voters in the log. With those in the database, the only member could not elect itself.
func TestWrongMembersInDatabase(t *testing.T) {
	t.Parallel()
	for name, flag := range map[string]string{"the whole log": "--snapshot-count=10000", "a log that starts at a snapshot": "--snapshot-count=10"} {
		t.Run(name, func(t *testing.T) {
			m := proc.Start(t, proc.Peer(t, "etcd-3.5"), 1, flag).Members[0]
			for range 40 {
				if _, err := m.Client().Put(t.Context(), "k", "v"); err != nil {
					t.Fatal(err)
				}
			}
			list, err := m.Client().MemberList(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			m.Stop()
			own := membership.Member{
				ID: list.Members[0].ID, Name: m.Name, PeerURLs: list.Members[0].PeerURLs, IsLearner: true,
			}
			gone := membership.Member{ID: 0x77, Name: "gone", PeerURLs: []string{"http://gone:2380"}}
			update(t, m.DataDir, func(tx *bolt.Tx) error {
				for _, wrong := range []membership.Member{own, gone} {
					if err := tx.Bucket(schema.Members.Bytes()).Put(wrong.Key(), wrong.Value()); err != nil {
						return err
					}
				}
				return nil
			})
			m.Replace(proc.Build(t, "upkeep"), m.DataDir)
			m.Restart()
			after, err := m.Client().MemberList(t.Context())
			if err != nil || len(after.Members) != 1 || after.Members[0].IsLearner || len(after.Members[0].ClientURLs) == 0 {
				t.Errorf("members %v, %v", after, err)
			}
		})
	}
}
