package local

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/local/explore"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/memory"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/prompt/editor"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/server/config"
)

// likeVariable has the default of --like.
const likeVariable = "UPKEEP_LIKE"

// etcdVariable names a program that replaces all members of a cluster for tests.
const etcdVariable = "UPKEEP_ETCD"

// longestAdvanceVariable limits how long a command waits for real time to pass.
const longestAdvanceVariable = "UPKEEP_LONGEST_ADVANCE"

// recordVariable names the directory for the recordings of failed tests.
const recordVariable = "UPKEEP_RECORD"

// controlVariable contains the control URL of a cluster. Commands use it instead of the default data directory.
const controlVariable = "UPKEEP_CONTROL"

// memberEnv returns the environment for the members. It removes the variable that names a config file, because a config
// file would replace their flags.
//
// It also divides the machine's memory and processors among the members, unless the user has set limits. Otherwise, a
// busy member would use all processors and slow down the others.
func memberEnv(environ []string, members int) []string {
	named := func(name string) func(string) bool {
		return func(pair string) bool { return strings.HasPrefix(pair, name+"=") }
	}
	environ = slices.DeleteFunc(slices.Clone(environ), named("ETCD_CONFIG_FILE"))
	environ = slices.DeleteFunc(environ, named(likeVariable))  // the members get the flag
	environ = slices.DeleteFunc(environ, named(forceVariable)) // see takeForce
	for _, own := range []string{
		recordVariable, faultsVariable, requestsVariable, controlVariable, etcdVariable, longestAdvanceVariable,
		standInVariable, explore.TestVariable, editor.HistoryVariable,
	} {
		environ = slices.DeleteFunc(environ, named(own)) // a member would report it as an unknown setting
	}
	for _, shared := range []string{
		fmt.Sprintf("GOMAXPROCS=%d", max(1, runtime.GOMAXPROCS(0)/members)),
		memory.ShareAmong(members),
	} {
		name, _, _ := strings.Cut(shared, "=")
		if !slices.ContainsFunc(environ, named(name)) {
			environ = append(environ, shared)
		}
	}
	return environ
}

// loginIn returns the user and the password with which upkeepctl would log in, or the zero value.
func loginIn(getenv func(name string) string) fleet.Login {
	setting := func(name string) string { return cmp.Or(getenv("UPKEEPCTL_"+name), getenv("ETCDCTL_"+name)) }
	if password := setting("PASSWORD"); password != "" {
		return fleet.Login{Name: setting("USER"), Password: password}
	}
	if name, password, found := strings.Cut(setting("USER"), ":"); found {
		return fleet.Login{Name: name, Password: password}
	}
	return fleet.Login{}
}

func longestAdvance() (time.Duration, error) {
	text := cmp.Or(os.Getenv(longestAdvanceVariable), "1m")
	longest, err := config.ParseSpan(text)
	if err != nil || longest <= 0 {
		return 0, fmt.Errorf("%s must be a positive duration, such as 90s or 5m (set to %q)", longestAdvanceVariable, text)
	}
	return longest, nil
}
