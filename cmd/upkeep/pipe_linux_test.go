package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestConfigFileFromPipe checks a config file that is a pipe, as in upkeep --config-file <(command). A pipe can be read
// only once.
func TestConfigFileFromPipe(t *testing.T) {
	args := memberArgs(t, filepath.Join(t.TempDir(), "data"))
	var settings strings.Builder
	for _, arg := range args {
		settings.WriteString(strings.Replace(strings.TrimPrefix(arg, "--"), "=", ": ", 1) + "\n")
	}
	cmd := exec.Command(os.Args[0], "--config-file=/dev/stdin")
	cmd.Dir = t.TempDir() // in case the member does not read the settings, and uses the default data directory
	cmd.Env = append(os.Environ(), mainVariable+"=1")
	cmd.Stdin = strings.NewReader(settings.String())
	if read := proc.Spawn(t, cmd).Await(".*starting an upkeep server.*\n")[0]; !strings.Contains(read, `"name":"m1"`) {
		t.Errorf("the settings are not those of the pipe:\n%s", read)
	}
}
