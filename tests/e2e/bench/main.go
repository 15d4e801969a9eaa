package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"google.golang.org/grpc/experimental"

	"github.com/upkeep-kv/upkeep/proto/buffers"
)

// options holds the values of the flags.
type options struct {
	servers  [2]contender
	rows     []string
	rounds   int
	duration time.Duration
	warmup   time.Duration
	members  []int
	clients  []int
	// connections lists the values of closedLoop.connections to measure.
	connections []int
	keys        int
	// sizes lists the numbers of keys for the scale row. If chart is set, the chart of this row is saved to that path.
	sizes     []int
	chart     string
	sizeBytes int64
	// inUseBytes is the part of sizeBytes that is in use.
	inUseBytes int64
	// fileBytes is the size of the file for the rows disk and waits. otherDir is on another file system than dir.
	fileBytes int64
	otherDir  string
	limit     time.Duration
	etcdutl   string
	revisions int
	rate      int // requests of each kind per second, in an open loop
	dir       string
	verbose   bool
	listNeeds bool
	fanOut    fanOut
	// scenarios selects the scenarios of the rows overload and modest. memberBytes is the memory of a member in the
	// rows overload and cloud.
	scenarios   *regexp.Regexp
	memberBytes int64
	// Each of the loads of the row sustained lasts for sustainFor.
	loads      []sustainedLoad
	sustainFor time.Duration
	// operations selects the operations of the row wide, and operationTime is the time for each.
	operations    *regexp.Regexp
	operationTime time.Duration
}

// contender is one of the two servers.
type contender struct {
	name    string
	command []string
	wrapper []string // a command that runs the server, or nil
	ours    bool     // the server is Upkeep, with its own flags and services
}

var (
	allRows = []string{
		"put", "get", "single", "kubernetes", "watch", "memory", "local",
		"hash", "snapshot", "backup", "compaction", "defrag", "disk", "waits", "kept", "toll", "modest", "sick", "tests",
		"wide",
	}
	// moreRows are measured only on request, because they take a long time.
	moreRows = []string{"scale", "cloud", "overload", "sustained"}
)

// usage is the help text above the list of flags. Its durations are for a machine with two cores and an SSD.
const usage = `Compares two servers on this machine and prints tables. For each of the two servers, a
round of a row takes about:

  put, get      --warmup and --duration, for each number of --members, --clients and
                --connections
  single        --warmup and --duration, twice
  kubernetes    --warmup and --duration, for each number of --members
  watch         --warmup and --duration, for each of --watch-connections twice and once for a mix
  memory        --duration at rest, and 15 s under Kubernetes
  local         4 s
  hash          25 s \
  snapshot      25 s |  each at most --limit, after --duration and 11 s without maintenance;
  backup        40 s |  before them 60 s to write a store of --size
  compaction   100 s |
  defrag        30 s /
  disk          20 s, after 15 s to prepare a file of --file-size once
  waits         20 s, with the same file
  kept          a minute: compactions of 10,000 revisions among 10,000 keys, and among --keys
  toll          --warmup, four times --duration, and 20 s: the rate of writers that never pause,
                during a compaction and a defragmentation
  modest        five times --warmup and --duration, and 15 s, for each of --scenarios: maintenance
                under a light load, "plain", with "syncs of 10 ms" (needs strace), and beside
                "4 busy loops"; also the single passes over the data that no task can avoid
  sick          two minutes: the failures of a client with all endpoints, while one member of three
                is killed or frozen, or its disk hangs or is slow; needs strace and root
  tests         half a minute: a program's tests with a cluster, Upkeep's in virtual time
  wide          at most --limit in all, once: every call and every command, through each
                interface; --operations selects some, and -v shows their names and the endpoints
  scale         a minute, and half a minute for each million of --sizes
  cloud         10 minutes, for the second server only, once: --keys are written twice, and then
                maintained with --member-memory, on a disk of 125 MiB/s and 3000 operations per
                second; needs root; each step at most --limit
  overload      a minute and --duration for each of --scenarios, once: more load than three members
                with --member-memory of memory each can handle
  sustained     --sustain for each of --loads: writes that never rest, with automatic compaction

Maintenance that takes longer than --limit is aborted and reported without results.
The store for these rows has values with a total of --size, of which --in-use remain, on one member.
Its file is 1.5 times as large.
Puts, linearizable gets and serializable gets are due --rate times a second each, and their
latency counts from when they were due. The delay of an event counts from when its put was due.
`

func parseOptions(args []string) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	etcd := f.String("etcd", "bin/peer/etcd", "command line of the first server")
	upkeep := f.String("upkeep", "bin/upkeep", "command line of the second server")
	names := f.String("names", "etcd,upkeep", "names of the two servers in the tables")
	rows := f.String("rows", strings.Join(allRows, ","), "rows to measure; on request also "+strings.Join(moreRows, ", "))
	members := f.String("members", "1,3", "cluster sizes of put, get and kubernetes")
	clients := f.String("clients", "1,100,1000", "numbers of clients for put and get")
	connections := f.String("connections", "0", "number of connections to each member that these clients share, using all members in turn; "+
		"0: ten clients share one connection to a single member")
	size := f.String("size", "1GiB", "size of the store that is maintained")
	inUse := f.String("in-use", "300MiB", "part of --size that is in use")
	file := f.String("file-size", "1.1GB", "size of the database for the rows disk and waits, of which a quarter survives the compaction")
	f.StringVar(&o.otherDir, "other-dir", "/dev/shm", "directory on another file system than --dir, in which the row waits syncs a file")
	memory := f.String("member-memory", "1GiB",
		"memory of each member in the rows cloud and overload; the latter has 300,000 keys per GiB")
	o.scenarios = regexp.MustCompile("")
	f.Func("scenarios", "scenarios of the rows overload and modest, as a regular expression (default all)",
		scenarioFlag(&o.scenarios))
	o.operations = regexp.MustCompile("")
	f.Func("operations", "operations of the row wide, as a regular expression such as '^lease.*gRPC' (default all)",
		scenarioFlag(&o.operations))
	f.DurationVar(&o.operationTime, "operation-time", 400*time.Millisecond,
		"time for each operation of the row wide; a longer one reduces the noise, and suits a profiler")
	f.StringVar(&o.etcdutl, "etcdutl", "bin/peer/etcdutl", "program that restores the snapshots of etcd")
	f.DurationVar(&o.limit, "limit", 10*time.Minute,
		"longest duration of the row wide, and of one maintenance operation, which then has no results")
	f.IntVar(&o.rounds, "rounds", 3, "number of rounds; the tables show medians")
	f.DurationVar(&o.duration, "duration", 10*time.Second, "duration of each measurement")
	f.DurationVar(&o.warmup, "warmup", 2*time.Second, "duration of the load before each measurement")
	f.IntVar(&o.keys, "keys", 1_000_000, "number of keys in the store for the rows kept and cloud")
	loads := f.String("loads",
		"1:20000:2000:0:5s,3:20000:2000:0:5s,1:20000:2000:2:5s,1:400:100000:0:5s,1:200000:100:0:5m",
		"loads for the row sustained, as MEMBERS:KEYS:BYTES:LOOPS:WINDOW, where LOOPS busy loops run beside the servers")
	f.DurationVar(&o.sustainFor, "sustain", 15*time.Minute, "duration of each load of the row sustained")
	sizes := f.String("sizes", "100000,1000000,5000000", "numbers of keys for the row scale")
	f.StringVar(&o.chart, "chart", "", "SVG file for a chart of the row scale")
	f.IntVar(&o.revisions, "revisions", 600_000, "number of revisions to compact")
	f.IntVar(&o.rate, "rate", 200, "puts, linearizable gets and serializable gets per second each while maintenance runs")
	f.StringVar(&o.dir, "dir", "", "directory for the data (default: the system's temporary directory)")
	f.BoolVar(&o.verbose, "v", false, "print each measurement at once, with the times of the longest waits")
	f.BoolVar(&o.listNeeds, "needs", false, "only print the programs of etcd that the rows need")
	o.fanOut.flags(f)
	f.Usage = func() {
		fmt.Fprintf(f.Output(), "%s\nFlags:\n", usage)
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	first, second, ok := strings.Cut(*names, ",")
	if !ok {
		return nil, errors.New("--names needs two names")
	}
	o.servers[0] = contender{name: first, command: strings.Fields(*etcd)}
	o.servers[1] = contender{name: second, command: strings.Fields(*upkeep)}
	var err error
	for _, size := range []struct {
		flag, text string
		into       *int64
	}{{"size", *size, &o.sizeBytes}, {"in-use", *inUse, &o.inUseBytes},
		{"member-memory", *memory, &o.memberBytes}, {"file-size", *file, &o.fileBytes}} {
		bytes, err := humanize.ParseBytes(size.text)
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", size.flag, err)
		}
		*size.into = int64(bytes)
	}
	if o.loads, err = parseLoads(*loads); err != nil {
		return nil, fmt.Errorf("--loads: %w", err)
	}
	if o.members, err = numbers(*members); err != nil {
		return nil, fmt.Errorf("--members: %w", err)
	}
	if o.clients, err = numbers(*clients); err != nil {
		return nil, fmt.Errorf("--clients: %w", err)
	}
	if o.connections, err = numbersFrom(0, *connections); err != nil {
		return nil, fmt.Errorf("--connections: %w", err)
	}
	if o.sizes, err = numbers(*sizes); err != nil {
		return nil, fmt.Errorf("--sizes: %w", err)
	}
	o.rows = strings.Split(*rows, ",")
	return o, o.validate()
}

func (o *options) validate() error {
	for _, row := range o.rows {
		if !slices.Contains(allRows, row) && !slices.Contains(moreRows, row) {
			return fmt.Errorf("--rows: unknown row %q; the rows are %s", row, strings.Join(slices.Concat(allRows, moreRows), ", "))
		}
	}
	if o.listNeeds {
		return nil // the programs may not exist yet
	}
	for i, server := range o.servers {
		if len(server.command) == 0 {
			return errors.New("the command line of a server is empty")
		}
		// The path is relative to the working directory of this process, not of the server.
		if _, err := os.Stat(server.command[0]); err != nil {
			return fmt.Errorf("server %s: %w", o.servers[i].name, err)
		}
		help, _ := exec.Command(server.command[0], "--help").CombinedOutput() // some programs print their help and return an error
		o.servers[i].ours = strings.Contains(string(help), "--upkeep-defrag")
	}
	if o.rounds < 1 || o.rate < 1 || o.duration <= 0 || o.keys < 1 || o.revisions < 1 || o.limit <= 0 {
		return errors.New("rounds, rate, duration, limit, keys and revisions must be positive")
	}
	if o.sustainFor < time.Second {
		return errors.New("--sustain must be at least 1s")
	}
	if min(o.sizeBytes, o.fileBytes, o.memberBytes) < 1<<20 || o.inUseBytes < 1 || o.inUseBytes > o.sizeBytes {
		return errors.New("size, file-size and member-memory must be at least 1MiB, and in-use at most size")
	}
	return nil
}

func numbers(list string) ([]int, error) { return numbersFrom(1, list) }

func numbersFrom(least int, list string) ([]int, error) {
	var out []int
	for _, text := range strings.Split(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < least {
			return nil, fmt.Errorf("%q is not a number from %d on", text, least)
		}
		out = append(out, n)
	}
	return out, nil
}

// clientMemory is the memory that this process may use before it collects garbage. A collection takes up to 30 ms on
// two cores, which would count as the latency of some requests. During the maintenance rows, the requests create 8 MiB
// of garbage per second.
const clientMemory = 2 << 30

func main() {
	// These settings keep the client from becoming the bottleneck.
	experimental.SetDefaultBufferPool(&buffers.Pool{})
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(clientMemory)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 3 && args[0] == receiveCommand:
		return receiveHere(ctx, args[1], args[2])
	case len(args) == 1 && args[0] == standstillCommand:
		return reportStandstills()
	}
	o, err := parseOptions(args)
	if err != nil {
		return err
	}
	if o.listNeeds {
		fmt.Println(strings.Join(o.needs(), " "))
		return nil
	}
	dir, err := os.MkdirTemp(o.dir, "bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	facts, err := machineFacts(dir)
	if err != nil {
		return err
	}
	machine, err := watchMachine(ctx)
	if err != nil {
		return err
	}
	b := &bench{options: o, dir: dir, results: newResults(), machine: machine}
	started := time.Now()
	err = b.all(ctx)
	facts += "- " + machine.stop() + "\n"
	if err != nil {
		return err
	}
	fmt.Print(b.results.markdown(o))
	fmt.Print(b.results.effects(o))
	for _, note := range b.notes {
		fmt.Println("\n" + note)
	}
	for _, row := range []string{"cloud", "overload"} {
		if b.wants(row) {
			fmt.Printf("\nThe row %s ran once, so its figures are not medians.\n", row)
		}
	}
	if !slices.Equal(o.rows, []string{"wide"}) { // that row has no rounds
		fmt.Printf("\nMedians of %d rounds; the ratio is the median of the ratios per round; "+
			"%s per row and round; took %s.\n\n", o.rounds, o.duration, time.Since(started).Round(time.Second))
	}
	fmt.Print(facts)
	return nil
}

// bench runs the rows and collects their results.
type bench struct {
	*options
	dir     string
	results *results
	machine *standstills
	notes   []string // texts below the tables
}

func (o *options) wants(row string) bool { return slices.Contains(o.rows, row) }

// needs returns the names of etcd's programs that the rows need.
func (o *options) needs() []string {
	programs := []string{"etcd"}
	if o.wants("disk") || o.wants("modest") || o.wants("wide") {
		programs = append(programs, "etcdctl")
	}
	if slices.ContainsFunc([]string{"backup", "disk", "waits", "modest", "wide"}, o.wants) {
		programs = append(programs, "etcdutl")
	}
	return programs
}

func (b *bench) all(ctx context.Context) error {
	for _, part := range []struct {
		rows []string
		run  func(context.Context) error
	}{
		{[]string{"put", "get"}, b.steady},
		{[]string{"single"}, b.single},
		{[]string{"kubernetes"}, b.kubernetes},
		{[]string{"watch"}, b.watching},
		{[]string{"memory"}, b.memory},
		{[]string{"local"}, b.local},
		{[]string{"hash", "snapshot", "backup", "compaction", "defrag"}, b.maintenance},
		{[]string{"disk", "waits"}, b.disk},
		{[]string{"kept"}, b.kept},
		{[]string{"toll"}, b.toll},
		{[]string{"modest"}, b.modest},
		{[]string{"sick"}, b.sick},
		{[]string{"tests"}, b.tests},
		{[]string{"wide"}, b.wide},
		{[]string{"scale"}, b.scale},
		{[]string{"cloud"}, b.cloud},
		{[]string{"overload"}, b.overload},
		{[]string{"sustained"}, b.sustained},
	} {
		if slices.ContainsFunc(part.rows, b.wants) {
			if err := part.run(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// turns calls fn for both servers in every round, in alternating order.
func (b *bench) turns(fn func(round int, server contender) error) error {
	for round := range b.rounds {
		for _, server := range b.order(round) {
			if err := fn(round, server); err != nil {
				return fmt.Errorf("%s, round %d: %w", server.name, round+1, err)
			}
		}
	}
	return nil
}

// order returns the servers in their order for a round.
func (b *bench) order(round int) []contender {
	return []contender{b.servers[round%2], b.servers[1-round%2]}
}

// note adds a text below the tables.
func (b *bench) note(format string, args ...any) {
	b.notes = append(b.notes, fmt.Sprintf(format, args...))
	fmt.Fprintln(os.Stderr, b.notes[len(b.notes)-1])
}

// record adds a measurement to the results.
func (b *bench) record(server contender, row, metric string, value float64) {
	b.results.add(server.name, row, metric, value)
	if b.verbose {
		fmt.Fprintf(os.Stderr, "%-8s %-32s %-28s %14.3f\n", server.name, row, metric, value)
	}
}
