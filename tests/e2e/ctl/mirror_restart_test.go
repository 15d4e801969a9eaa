package ctl

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// TestMirrorRestarted checks that a mirror equals its source again after a restart, although keys were deleted at the
// source while it was stopped. Keys that no mirror has written remain.
func TestMirrorRestarted(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]starter{"from Upkeep": startUpkeep, "from etcd": startEtcd} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testMirrorRestarted(t, start)
		})
	}
}

func testMirrorRestarted(t *testing.T, startSource starter) {
	from, to := freeAddresses(t, 1), freeAddresses(t, 1)
	startSource(t, from)
	startUpkeep(t, to)
	source := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+from.endpoints())
	dest := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+to.endpoints())
	for _, c := range []struct{ flags, prefix string }{
		{"--prefix a/", "a/"},
		{"--prefix a/ --dest-prefix d/ --max-txn-ops 1", "d/"},
		{"--prefix a/ --no-dest-prefix", ""},
		{"", "a/"},
	} {
		t.Run(c.flags, func(t *testing.T) {
			source.each(`del '' --prefix`, `put a/1 x`, `put a/2 x`, `put a/3 x`)
			dest.each(`del '' --prefix`, `put `+c.prefix+`0 own`, `put `+c.prefix+`2b own`, `put a own`, `put e own`)
			mirrorUntilEqual(t, source, to, dest, c.flags, c.prefix)

			source.each(`del a/1`, `put a/2 y`, `put a/4 x`, `put a/4 y`, `del a/4`, `put a/5 x`, `del a/5`, `del a/3`, `put a/3 again`)
			dest.each(`put `+c.prefix+`4 x`, `put `+c.prefix+`5 own`)
			printed := mirrorUntilEqual(t, source, to, dest, c.flags, c.prefix)
			want := []string{c.prefix + "0=own", c.prefix + "2=y", c.prefix + "2b=own", c.prefix + "3=again", c.prefix + "5=own", "a=own", "e=own"}
			if got := dest.pairs(c.prefix + "mark"); !equalSets(got, want) {
				t.Errorf("the destination has %q, want %q", got, want)
			}
			if !strings.Contains(printed, "Deleted 2 keys at the destination") || !strings.Contains(printed, "--delete-extra deletes them") {
				t.Errorf("printed %q", printed)
			}
		})
	}
}

// TestMirrorDeletesExtraKeys checks that --delete-extra makes the mirrored range equal to the source even if a compaction
// has removed the history of the deletions. If the source has no keys, perhaps by mistake, nothing is deleted.
func TestMirrorDeletesExtraKeys(t *testing.T) {
	t.Parallel()
	from, to := freeAddresses(t, 1), freeAddresses(t, 1)
	startUpkeep(t, from)
	startUpkeep(t, to)
	source := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+from.endpoints())
	dest := newSession(t, upkeepctl, "ETCDCTL_ENDPOINTS="+to.endpoints())
	for i := range 3 { // more keys than the first page of either side
		var puts strings.Builder
		for j := range 100 {
			fmt.Fprintf(&puts, "put a/%d/%02d x\n", i, j)
		}
		source.run(step{args: `txn`, stdin: "\n" + puts.String() + "\n\n"})
	}
	source.each(`put a/5 x`)
	dest.each(`put b own`)
	mirrorUntilEqual(t, source, to, dest, "--prefix a/", "a/")

	source.each(`del a/1/ --prefix`, `del a/5`)
	source.run(step{args: `put a/6 x -w json`, capture: `"revision":(?P<REV>\d+)`})
	source.each(`compaction $REV`)
	if printed := mirrorUntilEqual(t, source, to, dest, "--prefix a/", "a/"); !strings.Contains(printed, "Kept 101 keys") {
		t.Errorf("without the history, printed %q", printed)
	}
	mirrorUntilEqual(t, source, to, dest, "--prefix a/ --delete-extra", "a/")
	if got, want := dest.pairs("a/mark"), append(source.pairs("a/mark"), "b=own"); !equalSets(got, want) || len(got) != 202 {
		t.Errorf("the destination has %d keys, want %d", len(got), len(want))
	}

	source.run(step{args: `del '' --prefix -w json`, capture: `"revision":(?P<REV>\d+)`})
	source.run(step{args: `put z x -w json`, capture: `"revision":(?P<REV>\d+)`})
	source.each(`compaction $REV`)
	before := dest.pairs("")
	printed := mirrorUntil(t, source, to, "--prefix a/ --delete-extra", func(printed string) bool { return strings.Contains(printed, "\n") })
	if got := dest.pairs(""); !equalSets(got, before) || !strings.Contains(printed, "the source has no keys to mirror") {
		t.Errorf("with an empty source, the destination has %d keys instead of %d, printed %q", len(got), len(before), printed)
	}
}

func (s *session) each(lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		if r := s.run(step{args: line}); r.code != 0 {
			s.t.Fatalf("%s: %s", line, r)
		}
	}
}

// spawn runs a command line of a program in the background.
func (s *session) spawn(program, line string) (p *proc.Process, stderr *proc.Buffer) {
	s.t.Helper()
	cmd, stderr := exec.Command(program, s.words(line)...), &proc.Buffer{}
	cmd.Env, cmd.Stderr = append(cmd.Environ(), s.env...), stderr
	return proc.Spawn(s.t, cmd), stderr
}

// pairs returns all pairs as key=value, except for one key.
func (s *session) pairs(except string) []string {
	s.t.Helper()
	lines := strings.Split(strings.TrimSuffix(s.run(step{args: `get '' --prefix`}).stdout, "\n"), "\n")
	var all []string
	for i := 0; i+1 < len(lines); i += 2 {
		if lines[i] != except {
			all = append(all, lines[i]+"="+lines[i+1])
		}
	}
	return all
}

func equalSets(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// mirrorUntilEqual runs a mirror until two changes have arrived, which have the given prefix at the destination. The first
// one may be a part of the initial copy. The second one is made after this copy, so it arrives last. mirrorUntilEqual
// returns what the mirror has printed to stderr.
func mirrorUntilEqual(t *testing.T, source *session, to addresses, dest *session, flags, prefix string) string {
	t.Helper()
	mark, arrived := "", -1
	return mirrorUntil(t, source, to, flags, func(string) bool {
		if arrived >= 0 && dest.run(step{args: `get ` + prefix + `mark --print-value-only`}).stdout != mark+"\n" {
			return false
		}
		arrived++
		mark = time.Now().Format(time.RFC3339Nano)
		source.each(`put a/mark ` + mark)
		return arrived == 2
	})
}

// mirrorUntil runs a mirror until done returns true, and returns what it has printed to stderr.
func mirrorUntil(t *testing.T, source *session, to addresses, flags string, done func(printed string) bool) string {
	t.Helper()
	mirror, printed := source.spawn(upkeepctl, `make-mirror `+flags+` `+to.client[0])
	defer mirror.Kill()
	wait.ForSuccess(t, "the mirror catches up", func() error {
		if !done(printed.String()) {
			return fmt.Errorf("make-mirror %s has not copied the last change: %s", flags, printed)
		}
		return nil
	})
	return printed.String()
}
