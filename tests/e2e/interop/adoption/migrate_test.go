package adoption

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestMigrate starts etcd with the directories of Upkeep, and then Upkeep again with those of etcd.
func TestMigrate(t *testing.T) {
	for name, l := range map[string]life{
		"one member, killed, to 3.7":        {members: 1, killed: true},
		"one member, users, killed, to 3.6": {members: 1, auth: true, killed: true, program: "etcd-3.6"},
		"one member, alarm, killed, to 3.5": {members: 1, alarm: true, killed: true, program: "etcd-3.5"},
		"three members, to 3.7":             {members: 3},
		"three members, snapshots, to 3.5":  {members: 3, program: "etcd-3.5", flags: []string{"--snapshot-count=25"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l.migrate(t)
		})
	}
}

func (l life) migrate(t *testing.T) {
	upkeep, target := proc.Build(t, "upkeep"), "3.7"
	if l.program == "" {
		l.program = "etcd"
	} else {
		target = strings.TrimPrefix(l.program, "etcd-")
	}
	etcd := proc.Peer(t, l.program)
	c := proc.Start(t, upkeep, l.members, append(proc.Steady(), append(l.flags, "--strict-reconfig-check=false")...)...)
	acknowledged, auth := l.live(t, c)
	clone(t, c, upkeep)
	c.Restart()
	before := stateOf(t, c, auth...)
	endAll(c, l.killed)
	for _, m := range c.Members {
		if l.killed {
			// Migrate the directory that the first kill has left, and not the copy that has been in use since. The
			// database in this directory lacks the last entries of the log.
			m.Replace(upkeep, strings.TrimSuffix(m.DataDir, "-copy"))
		}
	}
	migrateAll(t, c, target)
	migrateAll(t, c, target) // a second migration changes nothing
	for _, m := range c.Members {
		m.Replace(etcd, m.DataDir)
	}
	c.Restart()
	compare(t, before, stateOf(t, c, auth...), acknowledged)
	c.Kill()
	c.Restart()
	c.Stop()
	for _, m := range c.Members {
		m.Replace(upkeep, m.DataDir)
	}
	c.Restart()
	compare(t, before, stateOf(t, c, auth...), acknowledged)
}

// migrateAll migrates the directories of all members. The migration of a directory is refused if it is unknown whether
// the last entries of its log are committed. In this case, migrateAll starts and stops the cluster once more, as
// docs/changing-over.md says, and tries again.
func migrateAll(t *testing.T, c *proc.Cluster, target string) {
	t.Helper()
	for range 5 {
		refused := ""
		for _, m := range c.Members {
			out, err := migrate(t, m.DataDir, target)
			switch {
			case err != nil && len(c.Members) > 1 && strings.Contains(out, "unknown whether a majority of the members has them"):
				refused = out
			case err != nil:
				t.Fatalf("%v: %s", err, out)
			}
		}
		if refused == "" {
			return
		}
		t.Log(refused)
		c.Restart()
		c.Stop()
	}
	t.Fatal("the migration did not succeed after several attempts")
}

func migrate(t *testing.T, dir, target string, flags ...string) (string, error) {
	t.Helper()
	args := append([]string{"migrate", "--data-dir", dir, "--target-version", target}, flags...)
	out, err := exec.Command(proc.Build(t, "upkeepctl"), args...).CombinedOutput()
	return string(out), err
}

// TestMigrateUncertain: the log of one of three members ends with an entry that contains several writes, which etcd
// cannot read. The member does not know whether this entry is committed, so the migration must be refused. With
// --force, it must remove the entry.
func TestMigrateUncertain(t *testing.T) {
	t.Parallel()
	c := proc.Start(t, proc.Build(t, "upkeep"), 3)
	if _, err := c.Client().Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	c.Stop()
	dir := c.Members[1].DataDir
	batch := &etcdserverpb.InternalRaftRequest{Batch: []*etcdserverpb.InternalRaftRequest{
		{Put: &etcdserverpb.PutRequest{Key: []byte("a")}}, {Put: &etcdserverpb.PutRequest{Key: []byte("b")}},
	}}
	data, err := batch.MarshalVT()
	if err != nil {
		t.Fatal(err)
	}
	uncommitted(t, dir, data)
	out, err := migrate(t, dir, "3.7")
	if err == nil || !strings.Contains(out, "ends with 1 entries that etcd cannot read") ||
		!strings.Contains(out, "start all members once more") {
		t.Fatalf("%v: %s", err, out)
	}
	last := func() uint64 {
		recovered, err := wal.Load(vfs.OS{}, filepath.Join(dir, "member", "wal"))
		if err != nil {
			t.Fatal(err)
		}
		return recovered.Snapshot.GetIndex() + uint64(len(recovered.Entries))
	}
	before := last()
	if out, err := migrate(t, dir, "3.7", "--force"); err != nil || !strings.Contains(out, "dropped the end of the log") {
		t.Fatalf("%v: %s", err, out)
	}
	if got := last(); got != before-1 {
		t.Fatalf("the log ends at index %d, want %d as before", got, before)
	}
}

func uncommitted(t *testing.T, dir string, data []byte) {
	t.Helper()
	log, recovered, err := wal.Open(vfs.OS{}, filepath.Join(dir, "member", "wal"))
	if err != nil {
		t.Fatal(err)
	}
	index := recovered.Snapshot.GetIndex() + uint64(len(recovered.Entries)) + 1
	e := &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Term: new(recovered.HardState.GetTerm()), Index: new(index), Data: data}
	if err := log.Append(nil, []*raftpb.Entry{e}, nil); err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestMigrateAsEtcdutl compares the errors and exit codes of invalid migrations with those of etcdutl.
func TestMigrateAsEtcdutl(t *testing.T) {
	t.Parallel()
	m := proc.Start(t, proc.Peer(t, "etcd"), 1).Members[0]
	wait.Until(t, "etcd has stored its version", func() bool { return m.Status().StorageVersion == "3.7.0" })
	m.Stop()
	for _, args := range [][]string{
		{}, {"--data-dir", m.DataDir, "--target-version", "3"}, {"--data-dir", m.DataDir, "--target-version", "x.y"},
		{"--data-dir", m.DataDir, "--target-version", "3.4"}, {"--data-dir", m.DataDir, "--target-version", "3.8"},
		{"--data-dir", m.DataDir + "-not", "--target-version", "3.6"}, {"--data-dir", m.DataDir, "--target-version", "3.7"},
		{"--data-dir", m.DataDir, "--target-version", "3.6"}, {"--data-dir", m.DataDir, "--target-version", "3.6"},
		{"--data-dir", m.DataDir, "--target-version", "3.7"},
	} {
		if len(args) > 0 && args[3] == "3.6" && args[1] == m.DataDir {
			// Migrate the directory with upkeepctl before the comparison. upkeepctl makes all changes that etcdutl
			// makes, and more, so neither program has anything left to change.
			if out, err := migrate(t, m.DataDir, "3.6"); err != nil || !strings.Contains(out, "storage version") {
				t.Fatalf("%v: %s", err, out)
			}
		}
		theirs, theirCode := migrateResult(proc.Peer(t, "etcdutl"), args)
		ours, ourCode := migrateResult(proc.Build(t, "upkeepctl"), args)
		// etcdutl also requires the target version. upkeepctl has a default for it, so its error names only the data
		// directory.
		if len(args) == 0 {
			theirs = strings.Replace(theirs, `"data-dir", "target-version" not set`, `"data-dir" not set`, 1)
		}
		theirs = strings.Replace(theirs, `strconv.ParseInt: parsing "x": invalid syntax`, `"x" is not a number`, 1)
		if ourCode != theirCode || ours != theirs {
			t.Errorf("migrate %v: exit %d, %q; etcdutl: %d, %q", args, ourCode, ours, theirCode, theirs)
		}
	}
}

// migrateResult runs the command migrate, and returns its error message and its exit code. If there is no error, it
// returns the log message about the storage version instead, without the fields.
func migrateResult(program string, args []string) (string, int) {
	cmd := exec.Command(program, append([]string{"migrate"}, args...)...)
	out, _ := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, "Error:") {
			return strings.TrimSpace(line), cmd.ProcessState.ExitCode()
		}
	}
	for _, message := range []string{"updated storage version", "storage version up-to-date"} {
		if strings.Contains(string(out), message) {
			return message, cmd.ProcessState.ExitCode()
		}
	}
	return string(out), cmd.ProcessState.ExitCode()
}
