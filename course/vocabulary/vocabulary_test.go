package vocabulary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Each command of upkeepctl must work at the prompt, and must not take a word away from the cluster.
func TestListsMatchUpkeepctl(t *testing.T) {
	var own []string
	for _, c := range command.Root().Commands() {
		isVerb := slices.ContainsFunc(verbs.Table, func(v verbs.Verb) bool { return v.Name == c.Name() })
		if _, shared := Shared[c.Name()]; shared != isVerb {
			t.Errorf("Shared is wrong about %s", c.Name())
		} else if !shared && c.Name() != "help" && c.Name() != "export" {
			own = append(own, c.Name())
		}
		if slices.Contains([]string{"put", "get", "del"}, c.Name()) {
			c.Flags().AddFlagSet(c.InheritedFlags())
			c.Flags().VisitAll(func(f *pflag.Flag) {
				if slices.Contains(flagsWithValue, "--"+f.Name) != (f.NoOptDefVal == "") {
					t.Errorf("flagsWithValue is wrong about --%s", f.Name)
				}
			})
		}
	}
	if slices.Sort(own); !slices.Equal(own, Client) {
		t.Errorf("Client must be %s", own)
	}
}

func TestValuesStayWhole(t *testing.T) {
	const accepted = "<nil>"
	for line, want := range map[string]string{
		"put a hello world": "put a 'hello world'", "-w json put a -- -1 -2": "put a '-1 -2'", "del a b c": "del 'a b c'",
		`put b {"a":1,"b":2}`: `put b '{"a":1,"b":2}'`, `etcdctl put b {"a": 1}`: `put b '{"a": 1}'`,
		`put b ["a"]`: `put b '["a"]'`, `put b '{"a":1}'`: accepted, `put b {\"a\":1}`: accepted, "put b [1,2]": accepted,
		"put a 1 --lease 7 -w json": accepted, "get a b --rev 3": accepted, "lock a echo b c": accepted,
	} {
		err := cmp.Or(CheckQuotes(shell.New(shell.Config{}), line), CheckArguments(strings.Fields(line)))
		if !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}

func TestShellDropsNothing(t *testing.T) {
	dir := t.TempDir()
	sh := shell.New(shell.Config{Root: dir, Dir: dir})
	defer sh.KeepJobs()()
	if err := sh.Run(t.Context(), "known=1", shell.Terminal{Out: t.Output()}); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"put u http://shop/?a=1&b=2": "'http://shop/?a=1&b=2'", "put k host=db;port=5432": "'host=db;port=5432'",
		"bin/upkeepctl put k a->b": "'a->b'", "put k true|false": "'true|false'", "put a>b v": "'a>b'",
		"del a&b": "'a&b'", `put k C:\dir`: `'C:\dir'`, `put k "costs $5"`: "$5 is not set", "put k pa$$word": "$$ is",
	} {
		if err := CheckQuotes(sh, line); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
	for _, line := range []string{
		"put k 'a&b$c'", `put k a\&b`, "put k v; get k", "put k v;echo ok", "put k v&", "put k v | cat", "put k<file",
		"put k v>/dev/null", "for i in 1 2;do put k $i;done", "f() { put k $1;}", "put k $known$RANDOM${empty}",
		"seq 3|while read n; do put k $n; done", `bin\upkeepctl.exe put k v`, "get k|wc",
	} {
		if err := CheckQuotes(sh, line); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}
