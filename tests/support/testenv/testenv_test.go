package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestOnlyTheDevelopersVariablesAreRemoved(t *testing.T) {
	if os.Getenv("TESTENV_CHILD") != "" {
		fmt.Printf("<%s>", os.Getenv("ETCDCTL_API"))
		return
	}
	for mark, want := range map[string]string{"": "<>", "1": "<3>"} {
		child := exec.Command(os.Args[0], "-test.run="+t.Name())
		child.Env = append(os.Environ(), "TESTENV_CHILD=1", "ETCDCTL_API=3", cleaned+"="+mark)
		if out, err := child.Output(); err != nil || !strings.HasPrefix(string(out), want) {
			t.Errorf("with %s=%s, the child prints %q, want %q: %v", cleaned, mark, out, want, err)
		}
	}
}
