package vocabulary

import (
	"fmt"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
)

// flagsWithValue are the global flags of upkeepctl that take a value, and those of put, get and del.
var flagsWithValue = strings.Fields("--auth-jwt-token --cacert --cert --command-timeout --consistency --dial-timeout " +
	"--discovery-srv --discovery-srv-name --endpoints --keepalive-time --keepalive-timeout --key --lease --limit " +
	"--max-create-rev --max-mod-rev --max-recv-bytes --max-request-bytes --min-create-rev --min-mod-rev --order " +
	"--password --rev --sort-by --user --write-out -d -w")

// Operands returns the arguments of upkeepctl without the flags. The first one is the command.
func Operands(args []string) (operands []string) {
	for i := 0; i < len(args); i++ {
		switch {
		case args[i] == "--":
			return append(operands, args[i+1:]...)
		case slices.Contains(flagsWithValue, args[i]):
			i++
		case args[i] == "-" || !strings.HasPrefix(args[i], "-"):
			operands = append(operands, args[i])
		}
	}
	return operands
}

// CheckArguments returns an error if etcdctl would ignore one of its arguments. The error shows the line with quotes,
// which upkeepctl leaves out of its own, because the logs of a script must not contain values.
func CheckArguments(args []string) error {
	switch words := Operands(args); {
	case len(words) <= 3:
	case strings.HasPrefix("put", words[0]):
		return fmt.Errorf("put takes one value, but got %d, so nothing was stored. Use quotes:\n  %s",
			len(words)-2, shell.Join("put", words[1], strings.Join(words[2:], " ")))
	case strings.HasPrefix("get", words[0]), words[0] == "del":
		return fmt.Errorf("%s takes a key or the two ends of a range, but got %d words. For one key, use quotes:\n  %s",
			words[0], len(words)-1, shell.Join(words[0], strings.Join(words[1:], " ")))
	}
	return nil
}
