package config

import (
	"strings"
	"testing"
)

func TestBothNamesOfTheBump(t *testing.T) {
	parse := func(content, flag string) (*Config, error) {
		return Parse([]string{"--config-file", configFile(t, content), flag}, nil)
	}
	if _, err := parse("found-from-bump-revision: 0", "--recovery-bump-revision=5"); err == nil {
		t.Error("two values for one setting were accepted")
	}
	if _, err := parse("found-from-bump-revision: 5", "--recovery-bump-revision=5"); err != nil {
		t.Error(err)
	}

	var explained strings.Builder
	if _, err := Explain(&explained, []string{"--recovery-bump-revision=0"}, nil); err != nil {
		t.Fatal(err)
	}
	c, err := parse(explained.String(), "--recovery-bump-revision=5")
	if err != nil {
		t.Fatal(err)
	}
	if c.BumpRevision != 5 {
		t.Errorf("the bump is %d, although the flag overrides the output of Explain with 5", c.BumpRevision)
	}
}
