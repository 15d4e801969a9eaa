package command

import (
	"io"
	"strings"
	"testing"
)

// A command line must get the command that cobra would find among all of them.
func TestCommandsFor(t *testing.T) {
	lines := map[string]string{
		"get put": "get", "--endpoints get put k v": "put", "-wjson --hex member list": "member", "get --help": "get",
		"": "", "mem li": "", "l lock": "", "help get": "", "--help get": "", "-- get": "", "--prefix get a": "",
		"__complete get": "", "gte a": "",
	}
	for _, top := range topCommands {
		lines[top.name] = top.build(&app{}).Name()
	}
	for line, want := range lines {
		got := commandsFor(strings.Fields(line))
		if want == "" && len(got) != len(topCommands) {
			t.Errorf("%q gets %d commands, want all", line, len(got))
		}
		if want != "" && (len(got) != 1 || got[0].name != want) {
			t.Errorf("%q gets %d commands, want only %s", line, len(got), want)
		}
	}
}

func TestRunBuildsOnlyItsCommand(t *testing.T) {
	all := testing.AllocsPerRun(1, func() { Root() })
	one := testing.AllocsPerRun(1, func() { Run([]string{"version"}, nil, io.Discard, io.Discard) })
	if one > all/3 {
		t.Errorf("the command version allocates %v times, and building all commands %v times", one, all)
	}
}
