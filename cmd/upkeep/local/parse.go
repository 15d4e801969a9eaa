package local

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/course/vocabulary"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/server/config"
)

// parseOptions parses the arguments after "upkeep local". Flags may come before and after the words of a command.
func parseOptions(args []string) (*options, error) {
	o := defaultOptions()
	o.args, o.Like = args, os.Getenv(likeVariable)
	if at := slices.Index(args, "--"); at >= 0 {
		args, o.Flags, o.given["--"] = args[:at], args[at+1:], true
	}
	set := o.flags().Set
	for len(args) > 0 && (len(o.words) < 2 || o.words[0] != "exec") {
		if !vocabulary.Flag.MatchString(args[0]) {
			o.words, args = append(o.words, args[0]), args[1:]
			continue
		}
		if err := set.Parse(args); errors.Is(err, flag.ErrHelp) {
			return nil, err
		} else if err != nil {
			err = config.FlagError(err, config.FlagNames(set))
			return nil, &config.UsageError{Err: fmt.Errorf("%w (put flags for the members after --)", err)}
		}
		args = set.Args()
	}
	set.Visit(func(f *flag.Flag) { o.given[f.Name] = true })
	o.Dir, o.from = config.ExpandHome(o.Dir), config.ExpandHome(o.from)
	switch {
	case len(o.words) == 0:
	case len(o.words) == 1 && (o.words[0] == "start" || o.words[0] == "exec"):
		o.mode, o.words = o.words[0], nil
	case o.words[0] == "exec":
		return nil, errors.New("put -- before the command, as in: upkeep local exec -- make test")
	default:
		o.Dir = o.clusterDir()
		return o, o.checkWords()
	}
	if o.explore || o.mode == "exec" {
		o.splitCommand()
	}
	if o.Host == "localhost" || o.Host == "127.0.0.1" {
		o.Host = ""
	}
	o.Relayed = o.forProgram()
	o.takeForce()
	o.useDemo()
	if err := errors.Join(o.check(), o.checkVirtual()); err != nil {
		return o, err
	}
	return o, o.followEtcdVariable()
}

// splitCommand separates the words after "--" into flags for the members, which another "--" ends, and a command.
func (o *options) splitCommand() {
	if len(o.Flags) == 0 || !strings.HasPrefix(o.Flags[0], "-") {
		o.command, o.Flags, o.given["--"] = o.Flags, nil, false
	} else if at := slices.Index(o.Flags, "--"); at >= 0 {
		o.command, o.Flags = o.Flags[at+1:], o.Flags[:at]
	}
}

// ownWords maps the commands that the prompt does not have to their flags.
var ownWords = map[string][]string{"env": {"shell"}, "logs": {"follow", "f"}, "commands": nil}

// checkWords checks a command for a running cluster.
func (o *options) checkWords() error {
	word := o.words[0]
	flags, own := ownWords[word]
	switch {
	case word == "logs" && len(o.words) == 2 && !memberWord.MatchString(o.words[1]):
		return fmt.Errorf("logs takes the number of a member, not %q", o.words[1])
	case own && len(o.words) > 1 && (word != "logs" || len(o.words) > 2):
		return fmt.Errorf("%s takes no argument %q", word, o.words[len(o.words)-1])
	case shells[o.shell] == nil:
		return fmt.Errorf("--shell %q must be sh, fish or powershell", o.shell)
	case !own && !o.stops():
		if _, err := verbs.ParseWords(o.words); err != nil {
			return fmt.Errorf("%w (upkeep local --help and upkeep local commands list the commands)", err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.given)) {
		if name != "data-dir" && !slices.Contains(flags, name) {
			return fmt.Errorf("--%s cannot be combined with %s, which is for a running cluster; select it with --data-dir",
				strings.Trim(name, "-"), strings.Join(o.words, " "))
		}
	}
	return nil
}

var memberWord = regexp.MustCompile(`^m?[1-9]\d*$`)

// stops reports whether the command ends the whole cluster.
func (o *options) stops() bool {
	return len(o.words) == 1 && slices.Contains([]string{"stop", "quit", "exit"}, o.words[0])
}

// Words returns the words that can follow "upkeep local", for completion.
func Words() []string {
	all := append(slices.Sorted(maps.Keys(ownWords)), "exec")
	for _, v := range verbs.Table {
		all = append(all, v.Name)
	}
	return all
}

// forceVariable is the variable for --force-new-cluster.
const forceVariable = "ETCD_FORCE_NEW_CLUSTER"

// takeForce moves --force-new-cluster from the members' flags to o.force. If every member got it, each would become a
// cluster of its own. By itself, the flag does not replace the flags of the last run.
func (o *options) takeForce() {
	o.force, _ = strconv.ParseBool(os.Getenv(forceVariable))
	others := slices.DeleteFunc(slices.Clone(o.Flags), func(setting string) bool {
		name, value, _ := strings.Cut(setting, "=")
		on, err := strconv.ParseBool(cmp.Or(value, "true"))
		if err != nil || name != "--force-new-cluster" && name != "-force-new-cluster" {
			return false
		}
		o.force = on
		return true
	})
	if len(others) < len(o.Flags) {
		o.Flags, o.given["--"] = others, len(others) > 0
	}
}

// followEtcdVariable turns a cluster for tests into processes of etcd, if the environment asks for that.
func (o *options) followEtcdVariable() error {
	program := os.Getenv(etcdVariable)
	switch {
	case program == "" || !o.forProgram():
		return nil
	case o.given["instances"]:
		return fmt.Errorf("--instances cannot be combined with %s; start one upkeep local for each cluster", etcdVariable)
	case o.given["data-dir"]: // etcd cannot read every log of Upkeep
		return fmt.Errorf("--data-dir cannot be combined with %s; name the members that run etcd with --etcd",
			etcdVariable)
	}
	o.Virtual = false
	for number := 1; number <= localcluster.MaxMembers; number++ {
		if o.Programs[number] != "" {
			continue
		}
		if err := o.addProgram(fmt.Sprint(number, "=", program)); err != nil {
			return fmt.Errorf("%s: %w", etcdVariable, err)
		}
	}
	return nil
}
