package commandline

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestEveryFlagIsDescribed checks that every flag of every command has a description.
func TestEveryFlagIsDescribed(t *testing.T) {
	all := append(Root().Commands(), Root())
	for _, cmd := range all {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s: the usage text does not describe --%s", cmd.CommandPath(), f.Name)
			}
		})
	}
}

// TestComplete checks the answers to the requests that shells send while a command line is typed.
func TestComplete(t *testing.T) {
	for typed, want := range map[string][]string{
		"":                    {"local\tRun a whole cluster", "learn\t", "config\t", "completion\t"},
		"--data":              {"--data-dir\tPath to the data directory."},
		"--name m1 --quota-b": {"--quota-backend-bytes\t"},
		"local --mem":         {"--members\tNumber of members."},
		"learn ":              {"1.1\n", "2.1\n"},
		"config --initial-cl": {"--initial-cluster\t", "--initial-cluster-state\t"},
		"completion b":        {"bash\n"},
	} {
		var out, errOut strings.Builder
		args := append([]string{cobra.ShellCompRequestCmd}, strings.Split(typed, " ")...)
		if code := Complete(args, &out, &errOut); code != 0 {
			t.Errorf("%q: exit code %d, %s", typed, code, errOut.String())
		}
		for _, part := range want {
			if !strings.Contains(out.String(), part) {
				t.Errorf("%q: no %q in\n%s", typed, part, out.String())
			}
		}
	}
}

func TestScripts(t *testing.T) {
	for shell := range scripts {
		var out, errOut strings.Builder
		if code := Complete([]string{"completion", shell}, &out, &errOut); code != 0 || !strings.Contains(out.String(), Request) {
			t.Errorf("%s: exit code %d, %s\n%s", shell, code, errOut.String(), out.String())
		}
		if _, err := exec.LookPath(shell); err != nil || shell == "powershell" {
			continue
		}
		check := exec.CommandContext(t.Context(), shell, "-n") // parses the script without running it
		check.Stdin = strings.NewReader(out.String())
		if said, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s refuses its script: %v\n%s", shell, err, said)
		}
	}
	var out, errOut strings.Builder
	if code := Complete([]string{"completion", "tcsh"}, &out, &errOut); code != 2 || !strings.Contains(errOut.String(), "tcsh") {
		t.Errorf("tcsh: exit code %d, %s", code, errOut.String())
	}
}
