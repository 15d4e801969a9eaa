package maintenance

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/status"
)

// patience is the timeout of every request and every `eventually`. It is virtual time for Upkeep, and real time for
// etcd.
const patience = 30 * time.Second

// testCluster is the cluster on which a script runs. Members are numbered from 0 and named m0, m1 and so on.
type testCluster interface {
	// name returns "upkeep" or "etcd". If the programs have different outputs, the expected lines begin with this name.
	name() string
	// start creates a cluster.
	start(spec spec)
	// restore stops the cluster and starts a single member from a snapshot file.
	restore(file string, o restoreOptions) error
	client(member string) *clientv3.Client
	clientURL(member string) string
	peerURL(member string) string
	// running returns the names of the running members.
	running() []string
	stop(member string)
	kill(member string)
	restart(member string)
	// prepare creates a member that the script will add to the cluster. launch starts it.
	prepare(member string)
	launch(member string)
	// gone waits until a removed member has stopped.
	gone(member string)
	// pass waits for d.
	pass(d time.Duration) error
}

// spec configures a new cluster.
type spec struct {
	members   int
	quota     map[string]int64 // by member
	retention time.Duration
	heartbeat time.Duration
}

type restoreOptions struct {
	toRevision, bump int64
	markCompacted    bool
}

// script is the state of a running script.
type script struct {
	t       *testing.T
	cluster testCluster
	dir     string
	// The keys of these maps are the names in the script.
	leases   map[string]clientv3.LeaseID
	watchers map[string]*watcher
	// Names of the members by ID, including removed ones, whose IDs may still appear in alarms.
	ids   map[uint64]string
	added int
}

// args holds the arguments of a command.
type args struct {
	words []string
	named map[string]string
}

func (a args) word(i int) string         { return a.words[i] }
func (a args) has(name string) bool      { _, ok := a.named[name]; return ok }
func (a args) on(fallback string) string { return a.or("on", fallback) }

func (a args) or(name, fallback string) string {
	if v, ok := a.named[name]; ok {
		return v
	}
	return fallback
}

// command is one command of the script language.
type command struct {
	// usage lists the required words, and the options in brackets. Options with an equals sign take a value.
	usage string
	run   func(*script, args) (string, error)
}

// commonOptions lists the options of all commands.
const commonOptions = "[differs] [eventually] [upkeep-only] [any-revision]"

// parse checks a command line against the usage of the command.
func (c command) parse(line []datadriven.CmdArg) (args, error) {
	a := args{named: map[string]string{}}
	words, options := 0, map[string]bool{} // options maps each option to whether it takes a value
	for _, field := range strings.Fields(c.usage + " " + commonOptions) {
		if option, ok := strings.CutPrefix(field, "["); ok {
			name, takesValue := strings.CutSuffix(strings.TrimSuffix(option, "]"), "=")
			options[name] = takesValue
		} else {
			words++
		}
	}
	for _, arg := range line {
		takesValue, known := options[arg.Key]
		switch {
		case len(arg.Vals) == 0 && known && !takesValue:
			a.named[arg.Key] = ""
		case len(arg.Vals) == 0 && len(a.words) < words:
			a.words = append(a.words, arg.Key)
		case len(arg.Vals) == 1 && known && takesValue:
			a.named[arg.Key] = arg.Vals[0]
		default:
			return a, fmt.Errorf("unexpected argument %q", arg.String())
		}
	}
	if len(a.words) < words {
		return a, fmt.Errorf("got %d arguments, want %d", len(a.words), words)
	}
	return a, nil
}

// run runs the script at path.
func run(t *testing.T, path string, c testCluster) {
	s := &script{
		t: t, cluster: c, dir: t.TempDir(), leases: map[string]clientv3.LeaseID{}, watchers: map[string]*watcher{},
		ids: map[uint64]string{},
	}
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.directive(d) })
}

// check returns the command for a directive, or fails the test if the directive is invalid.
func (s *script) check(t testing.TB, d *datadriven.TestData) (command, args) {
	t.Helper()
	known := commands()
	c, ok := known[d.Cmd]
	if !ok {
		d.Fatalf(t, "unknown command %q; the commands are: %s", d.Cmd,
			strings.Join(slices.Sorted(maps.Keys(known)), ", "))
	}
	a, err := c.parse(d.CmdArgs)
	if err != nil {
		d.Fatalf(t, "%s: %v; usage: %s %s %s", d.Cmd, err, d.Cmd, c.usage, commonOptions)
	}
	if (a.has("differs") || a.has("upkeep-only")) && strings.TrimSpace(d.Input) == "" {
		d.Fatalf(t, "%s has no reason for the difference: write it on the next line", d.Cmd)
	}
	return c, a
}

func (s *script) directive(d *datadriven.TestData) string {
	c, a := s.check(s.t, d)
	if a.has("upkeep-only") && s.cluster.name() != "upkeep" {
		s.t.Skip(strings.TrimSpace(d.Input))
	}
	expected := d.Expected
	if a.has("differs") {
		expected = section(d.Expected, s.cluster.name())
	}
	got := s.once(c, a)
	if a.has("eventually") {
		for start := time.Now(); got != expected && time.Since(start) < patience; got = s.once(c, a) {
			if err := s.cluster.pass(100 * time.Millisecond); err != nil {
				d.Fatalf(s.t, "%v", err)
			}
		}
	}
	if !a.has("differs") {
		return got
	}
	return replaceSection(d.Expected, s.cluster.name(), got)
}

// once runs the command and returns its output, which has at least one line.
func (s *script) once(c command, a args) string {
	out, err := c.run(s, a)
	if err != nil {
		out = "error: " + describe(err)
	}
	if a.has("any-revision") {
		out = regexp.MustCompile(`revision \d+`).ReplaceAllString(out, "revision ?")
	}
	return strings.TrimSuffix(out, "\n") + "\n"
}

func describe(err error) string {
	if st, ok := status.FromError(err); ok {
		return st.Message()
	}
	return err.Error()
}

// section returns the lines for one program from an expected output that has separate lines for Upkeep and etcd.
func section(expected, program string) string {
	var b strings.Builder
	for line := range strings.Lines(expected) {
		if own, ok := strings.CutPrefix(line, program+": "); ok {
			b.WriteString(own)
		}
	}
	return b.String()
}

// replaceSection replaces the lines for one program in an expected output that has separate lines for Upkeep and etcd.
func replaceSection(expected, program, got string) string {
	sections := map[string]string{}
	for _, w := range []string{"upkeep", "etcd"} {
		sections[w] = section(expected, w)
	}
	sections[program] = got
	var b strings.Builder
	for _, w := range []string{"upkeep", "etcd"} {
		for line := range strings.Lines(sections[w]) {
			b.WriteString(w + ": " + line)
		}
	}
	if sections["upkeep"] == sections["etcd"] {
		b.WriteString("(the outputs are equal; remove the option differs)\n")
	}
	return b.String()
}

// context returns a context that limits one request.
func (s *script) context() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), patience)
}

// parseSize parses a size such as "64KB" or "4MB", in units of 1024.
func parseSize(text string) (int64, error) {
	for _, unit := range []struct {
		name  string
		bytes int64
	}{{"MB", 1 << 20}, {"KB", 1 << 10}, {"", 1}} {
		if digits, ok := strings.CutSuffix(text, unit.name); ok {
			n, err := strconv.ParseInt(digits, 10, 64)
			if err != nil {
				return 0, fmt.Errorf("%q is not a size: want a number with an optional KB or MB", text)
			}
			return n * unit.bytes, nil
		}
	}
	panic("unreachable: every text has the empty suffix")
}
