package vocabulary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
)

// Each command of upkeepctl must work at the prompt, and must not take a word away from the cluster.
func TestListsMatchUpkeepctl(t *testing.T) {
	var own []string
	for _, c := range command.Root().Commands() {
		isVerb := slices.ContainsFunc(verbs.Table, func(v verbs.Verb) bool { return v.Name == c.Name() })
		if _, shared := Shared[c.Name()]; shared != isVerb {
			t.Errorf("Shared is wrong about %s", c.Name())
		} else if !shared && c.Name() != "help" {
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
		err := cmp.Or(CheckQuotes(line), CheckArguments(strings.Fields(line)))
		if !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}
