package local

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/harness/faults"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/helptext"
	"github.com/upkeep-kv/upkeep/server/config"
)

// usageFormat is the help. %s stands for the list of flags.
const usageFormat = `Usage:

  upkeep local [flags] [-- flags of every member]
    Run a whole cluster on this machine until you quit, with one process per
    member. The next run continues with the same data and flags. If the cluster
    runs in the background, only open the prompt on it.

  upkeep local --demo
    Run a cluster with a small shop and a fast clock, and watch in a browser how
    it compacts and defragments. The data is deleted at the end.

  upkeep local start [flags] [-- flags of every member]
    Run it in the background, and return once it serves clients.

  upkeep local status | stop | env | logs [MEMBER] | COMMAND
    Show the running cluster, stop it, print the variables for its clients, or
    print its logs. A COMMAND controls the cluster, such as kill leader;
    upkeep local commands lists them. --data-dir selects the cluster. For put,
    get and the other commands of a client, run upkeepctl.

  upkeep local exec [flags] [-- flags of every member] -- command
    Run a command with a new cluster in ETCDCTL_ENDPOINTS, delete the cluster,
    and exit with the status of the command.

  upkeep local --virtual [flags] [-- flags of every member]
    Run a cluster for tests, in one process and in virtual time. Skipping two
    hours with advance 2h takes about a second. The data is deleted at the end.

  upkeep local --virtual --explore [flags] -- command
    Run a test command again and again, with faults and maintenance at its
    requests, and report which of them break it, and why.

Flags:
%s
Environment:
  UPKEEP_CONTROL
    Control URL of the cluster that commands are for, unless --data-dir is set.

Environment, with --json, exec and --explore:
  UPKEEP_RECORD
    Directory in which the timeline command saves the recording as a web page.
  UPKEEP_FAULTS
    Schedule of faults that each test suffers, as --explore reports it.
  UPKEEP_EXPLORE_TEST
    With UPKEEP_FAULTS, the only test of go test or pytest that --explore runs.
  UPKEEP_ETCD
    Path of etcd. The members are then processes of it, in real time.
  UPKEEP_LONGEST_ADVANCE
    How long a command may wait for real time to pass (default 1m).

Examples: run every member with a small quota; run a cluster for a test

  upkeep local -- --quota-backend-bytes=16777216
  upkeep local --virtual --json
`

// options are the parsed flags of the command line.
type options struct {
	localcluster.Plan
	words []string // a command for a running cluster
	mode  string   // "start", "exec" or ""
	force bool     // see takeForce
	fresh bool
	demo  bool
	from  string // the value of --from
	color string
	// consolePort is the port of the console; 0 selects that of the last run, or a free one.
	consolePort int
	noConsole   bool

	// terminal is set if a user reads the output in a terminal, and atPrompt if they also type there.
	terminal, atPrompt bool

	json, logs   bool
	speed        float64
	strictLeases bool
	instances    int
	seed         uint64

	// patience is how long a start waits for members that may never serve clients. Only tests change it.
	patience time.Duration

	endWithParent bool

	follow bool
	shell  string

	explore bool
	runs    int
	faults  []string
	junit   string
	env     []string // the values of --env
	command []string // the command of exec or of --explore
	args    []string // the whole command line

	given map[string]bool // names of the flags on the command line, and "--" if the members have got a list
}

// Flags returns the flags of "upkeep local" and the usage text that describes them.
func Flags() (*flag.FlagSet, string) {
	f := defaultOptions().flags()
	return f.Set, fmt.Sprintf(usageFormat, f.List)
}

func defaultOptions() *options {
	return &options{
		Plan:  localcluster.Plan{Members: 3, BasePort: localcluster.DefaultPort, Dir: project.DataDir},
		shell: defaultShell, color: "auto", speed: 1, seed: 1, faults: faults.Schedulable, instances: 1,
		given: map[string]bool{}, patience: slowStart,
	}
}

// forProgram reports whether the cluster is for tests. It then uses free ports, and all clients can suffer faults.
func (o *options) forProgram() bool { return o.json || o.explore || o.mode == "exec" }

// usesDataDir reports whether the run needs --data-dir. With virtual members, it has only the log and the control URL.
func (o *options) usesDataDir() bool {
	return o.given["data-dir"] || o.mode == "start" || !o.Virtual && !o.forProgram()
}

// flags returns the flags that write to o.
func (o *options) flags() *helptext.Flags {
	f := helptext.NewFlags("upkeep local")
	f.Add("members", &o.Members, "Number of members.")
	f.Add("base-port", &o.BasePort, "Client port of the first member. Its peer port is the next one. The ports of each further member are "+
		"10 higher. --explore uses free ports and 2379; with 0, only free ones.")
	f.Add("data-dir ./upkeep-local", &o.Dir, "Directory for the data of all members.")
	f.Add("host 127.0.0.1", &o.Host, "IP address on which the members listen for clients. With 0.0.0.0, "+
		"containers and other machines can reach them.")
	f.Add("fresh", &o.fresh, "Delete the data of the last run and start a new cluster.")
	f.Add("from", &o.from, "Start with a copy of the data in a snapshot file, a snapshot with this name, a file of "+
		"YAML or JSON, a data directory, or the newest backup of a repository. The source is only read. The reset "+
		"command returns to these data.")
	f.Add("etcd", o.addProgram, "Run etcd as one member, such as '2=/usr/bin/etcd'. The flag can be repeated. "+
		"An empty value returns to Upkeep.")
	f.Add("like", &o.Like, "With 'etcd', the members behave like etcd where it is harder on clients: a defragmentation blocks, a put can be "+
		"stored and still fail, and nothing maintains itself. The default is $"+likeVariable+".")
	f.Add("tls", &o.TLS, "Use TLS. Certificates for members and clients are created in the data directory, and members accept only "+
		"connections that present one.")
	f.Add("console-port", &o.consolePort, "Port of the console, a web page for browsers on this machine. "+
		"With 0, the console keeps the port of the last run if it is free, and otherwise selects another one.")
	f.Add("no-console", &o.noConsole, "Do not serve the console.")
	f.Add("logs", &o.logs, "Show all logs of the members; at the prompt, the logs command switches this on and off. "+
		"With --json, write all logs to standard error.")
	f.Add("demo", &o.demo, "Run a cluster that maintains itself under a load, in virtual time: an hour takes five "+
		"seconds or more, unless --clock sets another speed.")
	f.Add("virtual", &o.Virtual, "Run the members in virtual time.")
	f.Add("clock", &o.speed, "Speed of virtual time: 0 freezes it, except for requests that need time to pass; 1 is real time; 60 makes a "+
		"minute of every second.")
	f.Add("color", &o.color, "When to use colors: 'always', 'never', or 'auto' for terminals only.")
	f.Add("follow", &o.follow, "With logs, keep printing new lines until the cluster stops.")
	f.Add("shell", &o.shell, "With env, the syntax: 'sh', 'fish' or 'powershell'.")
	f.Set.BoolVar(&o.follow, "f", false, "The same as --follow.")
	f.List += "\nFlags for tests:\n"
	o.addFlagsForTests(f)
	return f
}

func (o *options) addFlagsForTests(f *helptext.Flags) {
	f.Add("json", &o.json, "Run for a program instead of a user: use free ports, print one line of JSON "+
		"with the addresses once the cluster serves clients, and stop when standard input is closed. "+
		"Without --data-dir, the data is deleted at the end.")
	f.Add("end-with-parent", &o.endWithParent, "With --json, also stop when the parent process ends, "+
		"although its children keep standard input open. "+
		"On Linux, this is the default if the parent has the other end of the pipe.")
	f.Add("strict-leases", &o.strictLeases, "Let leases expire when virtual time is advanced, although their clients are connected. By "+
		"default, leases that a client keeps alive survive.")
	f.Add("seed", &o.seed, "With --virtual, determines the random faults. The same seed repeats them.")
	f.Add("explore", &o.explore, "With --virtual, search for faults under which the command after -- fails.")
	f.Add("runs", &o.runs, "With --explore, number of schedules to try. By default, a search ends after five minutes, "+
		"or after twenty times the duration of the tests if that is longer.")
	f.Add("faults", o.setFaults, "With --explore, the faults to try, separated by commas. A test that stops at "+
		"their errors then counts as broken. The default is all: "+strings.Join(faults.Schedulable, ", ")+".")
	f.Add("junit", &o.junit, "With --explore, also write the report to this file, as JUnit XML.")
	f.Add("env", o.addEnv, "With exec or --explore, a further variable for the endpoints: a name, or a pattern such as "+
		"'ETCD_URL=http://{host}:{port}' for the first member. The flag can be repeated.")
	f.Add("instances", &o.instances, "With --virtual and --json, number of separate clusters, for parallel tests.")
}

// addProgram parses a value of --etcd, such as 2=/usr/bin/etcd.
func (o *options) addProgram(text string) error {
	if text == "" {
		o.Programs = nil
		return nil
	}
	member, program, _ := strings.Cut(text, "=")
	number, err := strconv.Atoi(strings.TrimPrefix(member, "m"))
	if err != nil || program == "" {
		return errors.New("write the number of a member and the path of its program, such as 2=/usr/bin/etcd")
	}
	if program, err = exec.LookPath(program); err != nil {
		return err
	}
	if o.Programs == nil {
		o.Programs = map[int]string{}
	}
	o.Programs[number] = absolute(program)
	return nil
}

func (o *options) check() error {
	switch {
	case o.Members < 1 || o.Members > localcluster.MaxMembers:
		return fmt.Errorf("--members must be 1 to %d (set to %d)", localcluster.MaxMembers, o.Members)
	case o.BasePort < 0:
		return fmt.Errorf("--base-port must not be negative (set to %d)", o.BasePort)
	case o.BasePort == 0 && !o.forProgram():
		return errors.New("--base-port 0 selects free ports, which needs --json, exec or --explore; " +
			"a cluster that you use by hand has fixed ports, so name one, such as 23790")
	case o.LastPort() > 65535:
		return fmt.Errorf("--base-port %d is too high for the ports of %d members", o.BasePort, o.Members)
	case len(o.Programs) > 0 && slices.Max(slices.Collect(maps.Keys(o.Programs))) > o.Members:
		return fmt.Errorf("--etcd names a member that does not exist: there are %d", o.Members)
	case !slices.Contains([]string{"auto", "always", "never"}, o.color):
		return fmt.Errorf("--color %q must be auto, always or never", o.color)
	case o.Like != "" && o.Like != config.LikeEtcd:
		return fmt.Errorf("--like and %s must be %s or empty (set to %q)", likeVariable, config.LikeEtcd, o.Like)
	case o.consolePort < 0 || o.consolePort > 65535:
		return fmt.Errorf("--console-port must be 0 to 65535 (set to %d)", o.consolePort)
	case o.given["from"] && o.from == "":
		return errors.New("--from must not be empty")
	case o.Host != "" && net.ParseIP(o.Host) == nil:
		return fmt.Errorf("--host %q must be an IP address of this machine, or 0.0.0.0 for all of them", o.Host)
	case o.follow || o.given["shell"]:
		return errors.New("--follow is a flag of upkeep local logs, and --shell one of upkeep local env")
	case o.mode != "" && (o.json || o.explore):
		return fmt.Errorf("%s cannot be combined with --json or --explore", o.mode)
	case o.mode == "exec" && len(o.command) == 0:
		return errors.New("exec needs a command after --, such as: upkeep local exec -- make test")
	case o.Dir == "":
		return errors.New("--data-dir must not be empty")
	}
	return nil
}

// maxInstances is the maximum of --instances. Without it, a mistyped number could use all memory.
const maxInstances = 64

// checkVirtual checks --virtual, --json, and the flags that depend on them.
func (o *options) checkVirtual() error {
	for _, name := range []string{"clock", "strict-leases", "instances", "seed", "explore"} {
		if o.given[name] && !o.Virtual {
			return fmt.Errorf("--%s needs --virtual", name)
		}
	}
	switch {
	case o.demo && o.forProgram():
		return errors.New("--demo cannot be combined with exec, --json or --explore")
	case o.demo && (len(o.Programs) > 0 || o.given["data-dir"] && o.mode != "start"):
		return errors.New("--demo cannot be combined with --etcd or --data-dir: its members are virtual")
	case o.Virtual && o.given["data-dir"] && o.mode != "start":
		return errors.New("--data-dir cannot be combined with --virtual: the data is temporary")
	case o.fresh && (o.Virtual || !o.usesDataDir()):
		return errors.New("--fresh is not needed: the data of this cluster is temporary")
	case o.Virtual && len(o.Programs) > 0:
		return errors.New("--etcd cannot be combined with --virtual: only Upkeep runs in virtual time")
	case o.endWithParent && !o.json:
		return errors.New("--end-with-parent needs --json")
	case o.explore && len(o.command) == 0:
		return errors.New("--explore needs a test command after --, such as: upkeep local --virtual --explore -- pytest")
	case o.explore && o.json:
		return errors.New("--explore cannot be combined with --json")
	case o.given["junit"] && (!o.explore || o.junit == ""):
		return errors.New("--junit needs --explore, and the name of a file")
	case o.given["env"] && !o.explore && o.mode != "exec":
		return errors.New("--env needs exec or --explore")
	case o.given["runs"] && !o.explore:
		return errors.New("--runs needs --explore")
	case o.given["faults"] && !o.explore:
		return errors.New("--faults needs --explore")
	case o.given["runs"] && o.runs < 1:
		return fmt.Errorf("--runs must be at least 1 (set to %d)", o.runs)
	case o.logs && o.explore:
		return errors.New("--logs cannot be combined with --explore")
	case !(o.speed >= 0 && o.speed <= 1e6): // also refuses NaN
		return fmt.Errorf("--clock must be 0 to 1000000 (set to %g)", o.speed)
	case o.instances < 1 || o.instances > maxInstances:
		return fmt.Errorf("--instances must be 1 to %d (set to %d)", maxInstances, o.instances)
	case o.instances > 1 && !o.json:
		return errors.New("--instances needs --json")
	case o.instances > 1 && o.given["base-port"]:
		return errors.New("--instances cannot be combined with --base-port")
	}
	return nil
}

// useColor reports whether to use colors. terminal tells whether the output is a terminal.
func (o *options) useColor(terminal bool) bool {
	switch o.color {
	case "always":
		return true
	case "never":
		return false
	}
	return terminal && os.Getenv("NO_COLOR") == ""
}
