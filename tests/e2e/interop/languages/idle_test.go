package languages

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// standInEnviron returns the variables that testdata/standin needs, and the path of its log.
func standInEnviron(t *testing.T) (environ []string, log string) {
	control := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"message":"done"}`) // the suite reports an error
	}))
	t.Cleanup(control.Close)
	log = filepath.Join(t.TempDir(), "log")
	return []string{"CONTROL=" + control.URL, "LOG=" + log}, log
}

// TestIdleClusters runs suites whose tests start from the files a, b, c, d, e, c and a. The package for Python has no
// flags for single tests.
func TestIdleClusters(t *testing.T) {
	longrun.Only(t)
	t.Parallel()
	program := filepath.Join(t.TempDir(), "standin.exe")
	proc.Run(t, exec.CommandContext(t.Context(), "go", "build", "-o", program, "testdata/standin/main.go"))
	for _, language := range []string{"go", "node", "java"} {
		t.Run(language, func(t *testing.T) {
			s := suites[language](t, "testdata/flags/"+language)
			environ, log := standInEnviron(t)
			s.environ = append(append(s.environ, environ...), "UPKEEP="+program)
			s.pass(t)
			events, most := readFile(t, log), 0
			for i := range events {
				most = max(most, strings.Count(events[:i+1], "+")-strings.Count(events[:i+1], "-"))
			}
			if most > 4 {
				t.Errorf("%d processes have run at a time, want one for the test and three idle ones: %s", most, events)
			}
			// In Node, idle clusters also end after a while.
			if started := strings.Count(events, "+"); language != "node" && started != 6 {
				t.Errorf("%d processes have started, want one for each file, and a second one for a", started)
			}
		})
	}
}
