package local

import (
	"slices"
	"testing"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
)

func TestWhoGetsALine(t *testing.T) {
	for _, line := range []string{
		"status", "2", "m2 m3", "KILL leader", "defrag", "defrag 2 5s", "snapshot", "snapshot monday", "alarm nospace",
		"alarm nospce", "compact 7", "restore monday", "check", "check after-cleanup", "set-clock 1 -1h", "expect a|b",
		"help put", "logs", "statsu", "dance 1", "rm greeting", "ls",
	} {
		if script, ok := scriptFor(line); ok {
			t.Errorf("%q is not for the cluster, but becomes %q", line, script)
		}
	}
	for _, line := range []string{
		`put k "a b"`, "put k 'open", "watch k", "maintenance status", "write 20 k 1MB", "etcdctl defrag", "upkeepctl",
		"snapshot save", "snapshot save f.db", "snapshot verify f.db", "alarm list",
		"alarm disarm", "defrag --cluster", "compact $rev",
		"compact 7 --physical", "check f.db", "kill 2; get k", "for i in 1 2; do put k $i; done", "echo v | put k",
	} {
		if script, ok := scriptFor(line); !ok || script != line {
			t.Errorf("%q becomes %q, %v", line, script, ok)
		}
	}
	for line, want := range map[string]string{
		"PUT K V": "put K V", "mem li": "upkeepctl mem li", "-w json get k": "upkeepctl -w json get k",
		"gte k": "upkeepctl gte k",
	} {
		if script, ok := scriptFor(line); !ok || script != want {
			t.Errorf("%q becomes %q, %v, want %q", line, script, ok, want)
		}
	}
}

// Each command of upkeepctl must work at the prompt, and must not take a word away from the cluster.
func TestPromptKnowsUpkeepctl(t *testing.T) {
	var own []string
	for _, c := range command.Root().Commands() {
		if _, shared := sharedWords[c.Name()]; shared != lab.IsVerb(c.Name()) {
			t.Errorf("sharedWords is wrong about %s", c.Name())
		} else if !shared && c.Name() != "help" {
			own = append(own, c.Name())
		}
	}
	if slices.Sort(own); !slices.Equal(own, ctlCommands) {
		t.Errorf("ctlCommands must be %s", own)
	}
}
