package compat

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// origin is a snapshot from which both clusters are restored.
type origin struct {
	file string
	bump int // value of --bump-revision; 0 for none
}

// restore creates the data directory of a member of c with etcdutl.
func (o origin) restore(t testing.TB, c *proc.Cluster, m *proc.Member) {
	args := []string{"snapshot", "restore", o.file, "--skip-hash-check", "--name", m.Name, "--data-dir", m.DataDir,
		"--initial-cluster", c.InitialCluster(), "--initial-advertise-peer-urls", m.PeerURL}
	if o.bump > 0 {
		args = append(args, "--mark-compacted", fmt.Sprint("--bump-revision=", o.bump))
	}
	proc.Run(t, exec.Command(proc.Peer(t, "etcdutl"), args...))
}

// start runs a cluster with a command for each member. Without a file, the cluster is empty.
func (o origin) start(t testing.TB, commands []proc.Command, flags ...string) *proc.Cluster {
	if o.file == "" {
		return proc.StartEach(t, commands, flags...)
	}
	c := proc.PrepareCluster(t, "", proc.PeerURLs(t, "http", len(commands)), flags...)
	for i, m := range c.Members {
		m.Replace(commands[i].Program, m.DataDir)
		m.Append(commands[i].Flags...)
		o.restore(t, c, m)
	}
	c.Restart()
	return c
}

// used runs a single member of a program from this origin, changes some keys, and stops the member.
func (o origin) used(t *testing.T, program string) *proc.Member {
	m := o.start(t, []proc.Command{{Program: program}}, "--unsafe-no-fsync", "--heartbeat-interval=10", "--election-timeout=100").Members[0]
	client := m.Client()
	for i := range 20 {
		key := fmt.Sprintf("k%02d", i%7)
		_, err := client.Put(t.Context(), key, fmt.Sprint(i))
		if err == nil && i%5 == 4 {
			_, err = client.Delete(t.Context(), key)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m.Stop()
	return m
}

func databaseOf(m *proc.Member) string { return filepath.Join(m.DataDir, "member", "snap", "db") }

// TestSameAnswersFromFiles starts both clusters from files with records that no request creates.
func TestSameAnswersFromFiles(t *testing.T) {
	etcd := proc.Peer(t, "etcd")
	plain := databaseOf(origin{}.used(t, etcd))
	bumped := databaseOf(origin{plain, 30}.used(t, etcd))
	migrated := origin{plain, 30}.used(t, proc.Build(t, "upkeep"))
	proc.Run(t, exec.Command(proc.Build(t, "upkeepctl"), "migrate", "--data-dir", migrated.DataDir))
	for name, from := range map[string]origin{
		"restored": {plain, 0}, "bumped": {plain, 30}, "bumped twice": {bumped, 30}, "migrated": {databaseOf(migrated), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := round{setting: setting{members: 1, flags: patient, from: from}, steps: 200, lanes: 1, next: (*generator).anything}
			r.run(t, 0, 0) // one round
		})
	}
}
