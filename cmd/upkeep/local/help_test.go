package local

import (
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/verbs"
)

func TestHelpOfPrompt(t *testing.T) {
	all := func(verbs.Verb) bool { return true }
	overview := help(all)
	if lines := strings.Count(overview, "\n") + 1; lines > 22 {
		t.Errorf("the help has %d lines, and does not fit on a screen with its prompt", lines)
	}
	for _, v := range verbs.Table {
		text, err := helpOn(v.Name, all)
		if err != nil || !strings.HasPrefix(text, "  "+v.Name) || !slices.Contains(strings.Fields(overview), v.Name) {
			t.Errorf("help %s: %q, %v", v.Name, text, err)
		}
	}
	for topic, want := range map[string]string{"kil": "did you mean kill?", "put": "upkeepctl put"} {
		if _, err := helpOn(topic, all); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("help %s: %v, want %s", topic, err, want)
		}
	}
}
