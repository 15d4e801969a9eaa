package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server/config"
)

func TestOnlyATerminalGetsTheBriefHelp(t *testing.T) {
	exceedsScreen := regexp.MustCompile(`.{81}|(.*\n){23}`)
	for _, c := range []struct {
		flag            string
		terminal, brief bool
	}{{"-h", true, true}, {"-h", false, false}, {"--help", true, false}} {
		var out strings.Builder
		p := program{prepare: func() error { return nil }, stdout: &out, terminal: c.terminal}
		code := p.run([]string{c.flag}, nil)
		if code != 0 || !strings.HasPrefix(out.String(), "Usage:") ||
			exceedsScreen.MatchString(out.String()) == c.brief {
			t.Errorf("%+v: exit code %d after\n%s", c, code, &out)
		}
	}
}

func TestExamplesOfTheBriefHelpAreValid(t *testing.T) {
	unquoted := strings.NewReplacer("'", "", "/mnt/backups", t.TempDir()).Replace(briefHelp)
	var flags []string
	for line := range strings.Lines(unquoted) {
		if strings.HasPrefix(line, "  --") {
			flags = append(flags, strings.TrimSpace(line))
		}
	}
	if _, err := config.Parse(flags, nil); err != nil || len(flags) == 0 {
		t.Errorf("%q: %v", flags, err)
	}
}
