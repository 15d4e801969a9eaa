package local

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/internal/faults"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/memory"
	"github.com/upkeep-kv/upkeep/internal/helptext"
	"github.com/upkeep-kv/upkeep/server/config"
)

// usageFormat is the help. %s stands for the list of flags.
const usageFormat = `Usage:

  upkeep local [flags] [-- flags of every member]
    Run a whole cluster on this machine until Ctrl-C, with one process per
    member. The next run continues with the same data.

  upkeep local --virtual [flags] [-- flags of every member]
    Run a cluster for tests, in one process and in virtual time. The command
    advance 2h takes about a second. The data is deleted at the end.

  upkeep local --virtual --explore [flags] -- command
    Run a test command again and again, with faults and maintenance at its
    requests, and report the smallest schedule of faults that breaks it.

Flags:
%s
Environment, with --virtual and --json:
  UPKEEP_RECORD
    Directory in which the command timeline saves the recording as a web page.
  UPKEEP_FAULTS
    Schedule of faults that each test suffers, as --explore reports it.
  UPKEEP_ETCD
    Path of etcd. The members are then processes of it, in real time.
  UPKEEP_LONGEST_ADVANCE
    How long the command advance may sleep with processes (default 1m).

Examples: run every member with a small quota; run a cluster for a test

  upkeep local -- --quota-backend-bytes=16777216
  upkeep local --virtual --json
`

// likeVariable has the default of --like.
const likeVariable = "UPKEEP_LIKE"

const (
	maxMembers    = 9 // commands name a member by one digit
	portStep      = 10
	defaultMember = 3
	defaultPort   = 2379
)

// options are the parsed flags of the command line.
type options struct {
	members  int
	added    int // how many of the members were added later; they have the highest numbers
	basePort int
	dataDir  string
	fresh    bool
	from     string // the value of --from
	source   string // the path of its copy
	tls      bool
	color    string
	like     string // config.LikeEtcd or ""
	// consolePort is the port of the console; 0 selects a free port, and a negative value means no console.
	consolePort int
	noConsole   bool
	extra       []string // flags passed to every member
	// programs maps the number of a member to the program that it runs instead of this one.
	programs map[int]string

	json, logs   bool
	virtual      bool
	speed        float64
	strictLeases bool
	instances    int
	seed         uint64

	endWithParent bool

	explore bool
	runs    int
	faults  []string
	command []string // the test command of --explore
	args    []string // the whole command line

	given map[string]bool // names of the flags on the command line

	// manual is set if only commands may change the members. With --join, the cluster would solve labs about lost members by itself.
	manual bool
}

// Flags returns the flags of "upkeep local" and the usage text that describes them.
func Flags() (*flag.FlagSet, string) {
	f := defaultOptions().flags()
	return f.Set, fmt.Sprintf(usageFormat, f.List)
}

func defaultOptions() *options {
	return &options{members: defaultMember, basePort: defaultPort, dataDir: "upkeep-local", color: "auto", speed: 1, seed: 1, runs: 50, faults: faults.Schedulable, instances: 1}
}

// flags returns the flags that write to o.
func (o *options) flags() *helptext.Flags {
	f := helptext.NewFlags("upkeep local")
	f.Add("members", &o.members, "Number of members.")
	f.Add("base-port", &o.basePort, "Client port of the first member. Its peer port is the next one. The ports of each further member are "+
		"10 higher.")
	f.Add("data-dir ./upkeep-local", &o.dataDir, "Directory for the data of all members.")
	f.Add("fresh", &o.fresh, "Delete the data of the last run and start a new cluster.")
	f.Add("from", &o.from, "Start with a copy of the data in a snapshot file, or in the newest backup of a repository. The source is only read. "+
		"The command reset returns to these data.")
	f.Add("etcd", o.addProgram, "Run etcd as one member, such as '2=/usr/bin/etcd'. The flag can be repeated.")
	f.Add("like", &o.like, "With 'etcd', the members behave like etcd where it is harder on clients: a defragmentation blocks, a put can be "+
		"stored and still fail, and nothing maintains itself. The default is $"+likeVariable+".")
	f.Add("tls", &o.tls, "Use TLS. Certificates for members and clients are created in the data directory, and members accept only "+
		"connections that present one.")
	f.Add("console-port", &o.consolePort, "Port of the console, a web page for browsers on this machine. 0 selects a free port.")
	f.Add("no-console", &o.noConsole, "Do not serve the console.")
	f.Add("json", &o.json, "Run for a program instead of a user: use free ports, print one line of JSON with the addresses once the "+
		"cluster serves clients, and stop when standard input is closed. The data is deleted at the end.")
	f.Add("end-with-parent", &o.endWithParent, "With --json, also stop when the parent process ends, although its children keep standard "+
		"input open. On Linux, this is the default if the parent has the other end of the pipe.")
	f.Add("logs", &o.logs, "Show the members' logs of a healthy start, too. With --json, write all logs to standard error.")
	f.Add("virtual", &o.virtual, "Run the members in virtual time.")
	f.Add("clock", &o.speed, "Speed of virtual time: 0 freezes it, except for requests that need time to pass; 1 is real time; 60 makes a "+
		"minute of every second.")
	f.Add("strict-leases", &o.strictLeases, "Let leases expire when virtual time is advanced, although their clients are connected. By "+
		"default, leases that a client keeps alive survive.")
	f.Add("seed", &o.seed, "With --virtual, determines the random faults. The same seed repeats them.")
	f.Add("explore", &o.explore, "With --virtual, search for faults under which the command after -- fails. The default of --clock is then 0.")
	f.Add("runs", &o.runs, "With --explore, number of schedules to try.")
	f.Add("faults", o.setFaults, "With --explore, the faults to try, separated by commas. The default is all: "+strings.Join(faults.Schedulable, ", ")+".")
	f.Add("instances", &o.instances, "With --virtual and --json, number of separate clusters, for parallel tests.")
	f.Add("color", &o.color, "When to use colors: 'always', 'never', or 'auto' for terminals only.")
	return f
}

// addProgram parses a value of --etcd, such as 2=/usr/bin/etcd.
func (o *options) addProgram(text string) error {
	member, program, _ := strings.Cut(text, "=")
	number, err := strconv.Atoi(strings.TrimPrefix(member, "m"))
	if err != nil || program == "" {
		return errors.New("write the number of a member and the path of its program, such as 2=/usr/bin/etcd")
	}
	if program, err = exec.LookPath(program); err != nil {
		return err
	}
	if o.programs == nil {
		o.programs = map[int]string{}
	}
	o.programs[number] = program
	return nil
}

// etcdVariable names a program that replaces all members of a cluster for tests.
const etcdVariable = "UPKEEP_ETCD"

// followEtcdVariable turns a cluster with --json into processes of etcd, if the environment asks for that.
func (o *options) followEtcdVariable() error {
	program := os.Getenv(etcdVariable)
	if program == "" || !o.json {
		return nil
	}
	if o.given["instances"] {
		return fmt.Errorf("--instances cannot be combined with %s; start one upkeep local for each cluster", etcdVariable)
	}
	o.virtual = false
	for number := 1; number <= maxMembers; number++ {
		if o.programs[number] != "" {
			continue
		}
		if err := o.addProgram(fmt.Sprint(number, "=", program)); err != nil {
			return fmt.Errorf("%s: %w", etcdVariable, err)
		}
	}
	return nil
}

// parseOptions parses the arguments after "upkeep local".
func parseOptions(args []string) (*options, error) {
	o := defaultOptions()
	o.args, o.like = args, os.Getenv(likeVariable)
	if at := slices.Index(args, "--"); at >= 0 {
		args, o.extra = args[:at], args[at+1:]
	}
	fs := o.flags().Set
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return nil, err
		}
		return nil, &config.UsageError{Err: fmt.Errorf("%w (put flags for the members after --)", config.FlagError(err, config.FlagNames(fs)))}
	}
	o.given = map[string]bool{}
	fs.Visit(func(f *flag.Flag) { o.given[f.Name] = true })
	if o.explore {
		o.command, o.extra = o.extra, nil
		if !o.given["clock"] {
			o.speed = 0
		}
	}
	o.dataDir, o.from = config.ExpandHome(o.dataDir), config.ExpandHome(o.from)
	if err := errors.Join(o.check(fs.Args()), o.checkVirtual()); err != nil {
		return o, err
	}
	if err := o.followEtcdVariable(); err != nil {
		return o, err
	}
	if o.noConsole {
		o.consolePort = -1
	}
	return o, nil
}

func (o *options) check(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("%q is not a flag of upkeep local; put flags for the members after --", rest[0])
	case o.members < 1 || o.members > maxMembers:
		return fmt.Errorf("--members must be 1 to %d (set to %d)", maxMembers, o.members)
	case o.basePort < 1 || o.spec(o.members).servedPort > 65535 || o.spec(o.members).linkedPort > 65535:
		return fmt.Errorf("--base-port %d is too high for the ports of %d members", o.basePort, o.members)
	case len(o.programs) > 0 && slices.Max(slices.Collect(maps.Keys(o.programs))) > o.members:
		return fmt.Errorf("--etcd names a member that does not exist: there are %d", o.members)
	case !slices.Contains([]string{"auto", "always", "never"}, o.color):
		return fmt.Errorf("--color %q must be auto, always or never", o.color)
	case o.like != "" && o.like != config.LikeEtcd:
		return fmt.Errorf("--like and %s must be %s or empty (set to %q)", likeVariable, config.LikeEtcd, o.like)
	case o.consolePort < 0 || o.consolePort > 65535:
		return fmt.Errorf("--console-port must be 0 to 65535 (set to %d)", o.consolePort)
	case o.given["from"] && o.from == "":
		return errors.New("--from must not be empty")
	case o.dataDir == "":
		return errors.New("--data-dir must not be empty")
	}
	return nil
}

// maxInstances is the maximum of --instances. Without it, a mistyped number could use all memory.
const maxInstances = 64

// checkVirtual checks --virtual, --json, and the flags that depend on them.
func (o *options) checkVirtual() error {
	for _, name := range []string{"clock", "strict-leases", "instances", "seed", "explore"} {
		if o.given[name] && !o.virtual {
			return fmt.Errorf("--%s needs --virtual", name)
		}
	}
	for _, name := range []string{"data-dir", "fresh"} {
		if o.given[name] && (o.virtual || o.json) {
			return fmt.Errorf("--%s cannot be combined with --virtual or --json: the data is temporary", name)
		}
	}
	switch {
	case o.virtual && len(o.programs) > 0:
		return errors.New("--etcd cannot be combined with --virtual: only Upkeep runs in virtual time")
	case o.endWithParent && !o.json:
		return errors.New("--end-with-parent needs --json")
	case o.explore && len(o.command) == 0:
		return errors.New("--explore needs a test command after --, such as: upkeep local --virtual --explore -- pytest")
	case o.explore && (o.json || o.tls):
		return errors.New("--explore cannot be combined with --json or --tls")
	case o.given["runs"] && !o.explore:
		return errors.New("--runs needs --explore")
	case o.given["faults"] && !o.explore:
		return errors.New("--faults needs --explore")
	case o.runs < 1:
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

// spec contains the settings that one member is started with.
type spec struct {
	number     int // starts at 1, as typed in commands
	name       string
	dataDir    string
	clientPort int
	servedPort int // the member listens on it for clients; with --json, the engine listens on clientPort and forwards to it
	peerPort   int // advertised to the other members; a link of package links listens on it
	linkedPort int // the member listens on this port, and the link forwards to it
	tls        bool
	program    string // path of the program that the member runs; "" means this program
	args       []string
}

func (s spec) clientAddress() string { return "127.0.0.1:" + strconv.Itoa(s.clientPort) }
func (s spec) clientURL() string     { return s.scheme() + s.clientAddress() }
func (s spec) servedAddress() string { return "127.0.0.1:" + strconv.Itoa(s.servedPort) }
func (s spec) servedURL() string     { return s.scheme() + s.servedAddress() }
func (s spec) peerAddress() string   { return "127.0.0.1:" + strconv.Itoa(s.peerPort) }
func (s spec) peerURL() string       { return s.scheme() + s.peerAddress() }
func (s spec) linkedAddress() string { return "127.0.0.1:" + strconv.Itoa(s.linkedPort) }
func (s spec) linkedURL() string     { return s.scheme() + s.linkedAddress() }
func (s spec) scheme() string {
	if s.tls {
		return "https://"
	}
	return "http://"
}

// specs returns the settings of all members.
func (o *options) specs() []spec {
	specs := make([]spec, o.members)
	var founders, machines []string
	for i := range specs {
		specs[i] = o.spec(i + 1)
		if i < o.members-o.added {
			founders, machines = append(founders, specs[i].initialClusterEntry()), append(machines, specs[i].peerAddress())
		}
	}
	others := initialCluster(founders)
	if o.formsItself() {
		others = []string{"--join=" + strings.Join(machines, ",")}
	}
	for i := range specs {
		if i < len(founders) {
			o.arguments(&specs[i], others...)
		} else {
			o.arguments(&specs[i], joinExisting(append(slices.Clip(founders), specs[i].initialClusterEntry()))...)
		}
	}
	return specs
}

// formsItself reports whether the members are started with --join. Otherwise, they have a fixed list of founders. If one of them runs etcd, this
// is necessary, because etcd has no --join, and cannot answer the questions of the others. With --like etcd, the cluster must not promote
// or replace members by itself.
func (o *options) formsItself() bool {
	return !o.manual && !o.virtual && len(o.programs) == 0 && o.like == ""
}

func initialCluster(entries []string) []string {
	return []string{"--initial-cluster=" + strings.Join(entries, ","), "--initial-cluster-token=upkeep-local"}
}

// joinExisting returns the flags for a member that somebody has added to the cluster.
func joinExisting(entries []string) []string {
	return append(initialCluster(entries), "--initial-cluster-state=existing")
}

// spec returns the settings of one member, except for its flags, which the method arguments sets.
func (o *options) spec(number int) spec {
	s := spec{number: number, name: nameOfMember(number), tls: o.tls, program: o.programs[number]}
	s.dataDir = filepath.Join(o.dataDir, s.name)
	s.clientPort = o.basePort + portStep*(number-1)
	s.servedPort, s.peerPort, s.linkedPort = s.clientPort, s.clientPort+1, s.clientPort+2
	if o.json && !o.virtual {
		s.servedPort = s.clientPort + 3
	}
	return s
}

func nameOfMember(number int) string { return "m" + strconv.Itoa(number) }

// initialClusterEntry returns the member's entry in --initial-cluster.
func (s spec) initialClusterEntry() string { return s.name + "=" + s.peerURL() }

// arguments sets the flags for starting the member. The flags in others tell it how to find the other members. It ignores
// them once it has data.
func (o *options) arguments(s *spec, others ...string) {
	s.args = []string{
		"--name=" + s.name, "--data-dir=" + s.dataDir,
		"--listen-client-urls=" + s.servedURL(), "--advertise-client-urls=" + s.clientURL(),
		"--listen-peer-urls=" + s.linkedURL(), "--initial-advertise-peer-urls=" + s.peerURL(),
		"--log-format=json", "--log-outputs=stderr",
	}
	s.args = append(s.args, others...)
	if o.tls {
		s.args = append(s.args, certificatesIn(o.dataDir).memberFlags()...)
	}
	if o.like != "" && s.program == "" {
		s.args = append(s.args, "--like="+o.like)
	}
	s.args = append(s.args, o.extra...)
}

// checkExtra checks the flags that the user passes to the members. It is called before any member is started, so that a
// mistake is reported only once. It also refuses flags that upkeep local must set itself, such as the addresses of the
// members.
func checkExtra(specs []spec, environ []string) error {
	for _, s := range specs {
		cfg, err := config.Parse(s.args, environ)
		switch {
		case errors.Is(err, config.ErrHelp) || errors.Is(err, config.ErrVersion):
			return errors.New("--help and --version cannot be passed to members; run upkeep --help instead")
		case err != nil:
			return err
		case cfg.File != "":
			return errors.New("--config-file cannot be used with upkeep local: all members would read the same names and ports from it")
		}
		unchanged := func(flag, got, want string) error {
			if got != want {
				return fmt.Errorf("--%s cannot be changed: upkeep local sets it for each member", flag)
			}
			return nil
		}
		err = errors.Join(
			unchanged("name", cfg.Name, s.name), unchanged("data-dir", cfg.DataDir, s.dataDir), unchanged("wal-dir", cfg.WALDir, ""),
			unchanged("listen-client-urls", strings.Join(config.URLStrings(cfg.ListenClientURLs), ","), s.servedURL()),
			unchanged("listen-peer-urls", strings.Join(config.URLStrings(cfg.ListenPeerURLs), ","), s.linkedURL()),
			unchanged("advertise-client-urls", strings.Join(config.URLStrings(cfg.AdvertiseClientURLs), ","), s.clientURL()),
			unchanged("initial-advertise-peer-urls", strings.Join(config.URLStrings(cfg.AdvertisePeerURLs), ","), s.peerURL()),
			unchanged("listen-client-http-urls", strings.Join(config.URLStrings(cfg.ListenClientHTTPURLs), ","), ""),
			s.checkTLS(cfg),
			unchanged("listen-metrics-urls", strings.Join(config.URLStrings(cfg.ListenMetricsURLs), ","), ""),
		)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTLS returns an error if the user has passed TLS files to the members. Only the files that --tls creates are
// allowed, because upkeep local shows how to connect with them.
func (s spec) checkTLS(cfg *config.Config) error {
	have := [][]string{
		{"cert-file", cfg.ClientTLS.CertFile}, {"key-file", cfg.ClientTLS.KeyFile}, {"trusted-ca-file", cfg.ClientTLS.TrustedCAFile},
		{"peer-cert-file", cfg.PeerTLS.CertFile}, {"peer-key-file", cfg.PeerTLS.KeyFile}, {"peer-trusted-ca-file", cfg.PeerTLS.TrustedCAFile},
	}
	var want certificates
	if s.tls {
		want = certificatesIn(filepath.Dir(s.dataDir))
	}
	for i, file := range []string{want.memberCert, want.memberKey, want.authority, want.memberCert, want.memberKey, want.authority} {
		if have[i][1] != file {
			return fmt.Errorf("--%s cannot be used with upkeep local; use --tls, which creates certificates for all members", have[i][0])
		}
	}
	return nil
}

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
	environ = slices.DeleteFunc(environ, named(likeVariable)) // the members get the flag
	for _, own := range []string{recordVariable, faultsVariable, requestsVariable, controlVariable, etcdVariable, longestAdvanceVariable} {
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
