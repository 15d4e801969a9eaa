package local

import (
	"strings"
	"testing"
)

// TestForgottenCluster starts a second cluster on the ports of one in another directory, and follows the advice.
func TestForgottenCluster(t *testing.T) {
	d := newDeveloper(t)
	d.run("upkeep local start --members 1 --base-port $port")
	var advice string
	for _, flags := range []string{"", "--virtual"} {
		printed := d.exits(1, "mkdir -p today; cd today; upkeep local start --base-port $port "+flags, "is in use by")
		_, advice, _ = strings.Cut(printed, "end it with: ")
		if strings.Count(printed, "\n") != 2 || advice == "" {
			t.Fatalf("the error is\n%s", printed)
		}
	}
	d.run("cd today; "+advice, "the cluster has stopped")
}
