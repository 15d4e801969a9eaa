package main

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	_ "github.com/upkeep-kv/upkeep/server" // links all services, for allMethods
	"github.com/upkeep-kv/upkeep/tests/e2e/bench/wide"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const (
	noCounterpart = "etcd has nothing like it"
	noData        = "reads and writes no data"
	needsLearner  = "needs a new running member each time; the row scale measures its start"
	endsCluster   = "changes the version of the cluster, which the other operations need"
)

// notTimed says why the row wide leaves out the methods and commands whose names begin with a key.
var notTimed = map[string]string{
	"/upkeep.etcdserverpb.Cluster/MemberPromote": needsLearner,
	"/upkeep.peerpb.":    "only members call it",
	"/upkeep.v1.":        noCounterpart,
	"/upkeep.inspect.":   noCounterpart,
	"/upkeep.gatewaypb.": noCounterpart,

	"adopt":            noCounterpart,
	"backup":           "the row backup compares it with etcd's snapshots",
	"check":            "etcdutl checks no files, and perf and datascale are benchmarks themselves",
	"completion":       noData,
	"downgrade cancel": endsCluster,
	"downgrade enable": endsCluster,
	"export":           noCounterpart,
	"import":           noCounterpart,
	"inspect":          noCounterpart,
	"limit":            noCounterpart,
	"maintenance":      noCounterpart,
	"member leave":     noCounterpart,
	"member promote":   needsLearner,
	"migrate":          "the two programs convert different things",
	"options":          noData,
	"restore":          "the row backup compares it with etcd's snapshots",
	"snapshot verify":  noCounterpart,
}

// TestWide executes each operation once on both programs, and sees which methods and commands it has timed.
func TestWide(t *testing.T) {
	longrun.Only(t)
	if runtime.GOOS != "linux" {
		t.Skip("only Linux tells the processor time of a running process")
	}
	proc.Needs(t, "diff")
	o, err := parseOptions([]string{
		"--etcd", proc.Peer(t, "etcd"), "--etcdutl", proc.Peer(t, "etcdutl"), "--upkeep", proc.Build(t, "upkeep"),
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range o.servers {
		o.servers[i].command = append(o.servers[i].command, proc.Steady()...)
	}
	c := (&bench{options: o, dir: t.TempDir()}).wideConfig()
	c.Once = true
	c.Keys = 1000
	c.Programs[0].Ctl = proc.Peer(t, "etcdctl")
	c.Programs[1].Ctl = proc.Build(t, "upkeepctl")
	c.Programs[1].Utl = c.Programs[1].Ctl
	results, err := wide.Run(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	timed, floors := map[string]bool{}, map[string]wide.Floor{}
	for _, r := range results {
		if r.Err != nil {
			t.Error(r)
		}
		floors[r.Name] = r.Floor
		for _, used := range r.Used {
			if cmd, _, err := command.Root().Find(strings.Fields(used)); err == nil {
				used = commandName(cmd)
			}
			timed[used] = true
		}
	}
	checkCoverage(t, timed)
	checkFloors(t, floors)
}

// checkFloors checks that the floor of an operation has only the parts that it needs.
func checkFloors(t *testing.T, floors map[string]wide.Floor) {
	for name, want := range map[string]struct{ fsync, bcrypt bool }{
		"get, gRPC, many roles":    {},
		"user get, gRPC, small":    {},
		"put, HTTP, small":         {fsync: true},
		"get, command, many roles": {bcrypt: true},
		"user add, gRPC, small":    {fsync: true, bcrypt: true},
	} {
		if f, ok := floors[name]; !ok || f.Fsync > 0 != want.fsync || f.Bcrypt > 0 != want.bcrypt {
			t.Errorf("%s has the floor %+v, want %+v", name, f, want)
		}
	}
	if f := floors["snapshot restore, command, small"]; f.Client != 0 {
		t.Errorf("a command that needs no server counts as a client: %+v", f)
	}
}

func checkCoverage(t *testing.T, timed map[string]bool) {
	unused := maps.Clone(notTimed)
	for _, name := range slices.Concat(allMethods(), allCommands(command.Root())) {
		excused := false
		for prefix := range notTimed {
			if strings.HasPrefix(name, prefix) {
				excused = true
				delete(unused, prefix)
			}
		}
		if timed[name] == excused {
			t.Errorf("%s needs either an entry in a table of the package wide, or a reason in notTimed", name)
		}
	}
	for prefix := range unused {
		t.Errorf("notTimed has %q, which does not exist", prefix)
	}
}

// allMethods returns the methods of all our services.
func allMethods() (names []string) {
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				names = append(names, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name()))
			}
		}
		return true
	})
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "/upkeep.") })
}

func allCommands(cmd *cobra.Command) (names []string) {
	if cmd.Runnable() {
		names = append(names, commandName(cmd))
	}
	for _, child := range cmd.Commands() {
		names = append(names, allCommands(child)...)
	}
	return names
}

func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "upkeepctl ")
}

func TestWideReport(t *testing.T) {
	ms := func(a, b time.Duration) [2]time.Duration { return [2]time.Duration{a * 1e6, b * 1e6} }
	floor := wide.Floor{Client: 2 * time.Millisecond, Fsync: 4 * time.Millisecond}
	results := []wide.Result{
		{Name: "get", Took: ms(10, 4), CPU: ms(9, 3), Share: 0.4, Low: 0.3, High: 0.5},
		{Name: "put", Took: ms(10, 11), CPU: ms(2, 1), Share: 1.1, Low: 0.9, High: 1.2, Floor: floor},
		{Name: "lock", Err: errors.New("no leader")},
		{Name: "list", Took: ms(10, 20), CPU: ms(10, 20), Share: 2, Low: 1.9, High: 2.1},
	}
	servers := [2]contender{{name: "old"}, {name: "new"}}
	want := `| list | 10.0 | 20.0 | 2.00 | 1.90 to 2.10 | 10.0 | 20.0 | - | - | - | SLOWER |
| put | 10.0 | 11.0 | 1.10 | 0.90 to 1.20 | 2.00 | 1.00 | 2.00 | 4.00 | - | limit: fsync |
| get | 10.0 | 4.00 | 0.40 | 0.30 to 0.50 | 9.00 | 3.00 | - | - | - | |
Of 3 operations, 1 are slower on new beyond the noise, and 1 take at most half of the time of old.
Of the other 2, 1 cannot reach half.
Their limit is the client in 0, the command itself in 0, an fsync in 1, and bcrypt in 0.`
	got := wideTable(results, servers) + wideSummary(results, servers)
	if !slices.Equal(strings.Fields(strings.SplitN(got, "\n", 3)[2]), strings.Fields(want)) {
		t.Errorf("got\n%s\nwant, below the header\n%s", got, want)
	}
}
