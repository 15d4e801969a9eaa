package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/term"
	"google.golang.org/grpc/experimental"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/commandline"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/local"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/memory"
	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/internal/timers"
	"github.com/upkeep-kv/upkeep/internal/tty"
	"github.com/upkeep-kv/upkeep/proto/buffers"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
)

func main() {
	tty.EnableEscapeCodes()
	args := wordsAsFlags(os.Args[1:])
	if len(args) > 0 {
		switch args[0] {
		case "local":
			os.Exit(local.Main(args[1:]))
		case "learn":
			os.Exit(learn.Main(args[1:]))
		case "completion", commandline.Request, commandline.RequestWithoutDetails:
			os.Exit(commandline.Complete(args, os.Stdout, os.Stderr))
		}
	}
	// For each chunk of a state transfer, gRPC's own pool would clear four times as many bytes.
	experimental.SetDefaultBufferPool(&buffers.Pool{})
	prepare := func() error {
		timers.Relax()
		memory.FollowLoad()
		return memory.Limit()
	}
	p := program{prepare: prepare, start: startServer, notify: notifySystemd, watchdog: watchdogInterval(), stdout: os.Stdout, stderr: os.Stderr}
	p.terminal = term.IsTerminal(int(os.Stdout.Fd()))
	os.Exit(p.run(args, child.Environ()))
}

// wordsAsFlags replaces the commands help and version with the corresponding flags. Both `upkeep help local` and
// `upkeep local help` become `upkeep local --help`.
func wordsAsFlags(args []string) []string {
	if len(args) == 0 {
		return args
	}
	switch rest := args[1:]; args[0] {
	case "help":
		return append(slices.Clone(rest), "--help")
	case "version":
		return append([]string{"--version"}, rest...)
	case "local", "learn", "config":
		if slices.Equal(rest, []string{"help"}) {
			return []string{args[0], "--help"}
		}
	}
	return args
}

// member is the part of a running server that this program uses.
type member interface {
	Ready() <-chan struct{} // closed once the member serves clients
	Done() <-chan struct{}  // closed once the member has stopped, by Close or by itself
	Err() error             // why the member stopped by itself; valid once Done is closed
	Close() error
}

// program holds the functions and outputs that main depends on, so that tests can replace them.
type program struct {
	prepare        func() error // sets up the process of a member; may execute the program again; the error is only a warning
	start          func(context.Context, *config.Config, *zap.Logger) (member, error)
	notify         func(state string) // reports a state to the service manager
	watchdog       time.Duration      // the service manager ends the process if it reports nothing for this time; 0 if it does not
	stdout, stderr io.Writer
	terminal       bool // stdout is a terminal
}

// exitRetired is the exit code of a start after the member has left its cluster. The unit in packaging/service does not
// restart such a member.
const exitRetired = 3

// run serves until a signal arrives or the member stops by itself, and returns the exit code.
func (p program) run(args, environ []string) int {
	if len(args) > 0 && args[0] == "config" {
		return p.explainConfig(args[1:], environ)
	}
	// This may execute the program again. A config file that is a pipe can be read only once, so config.Parse must come
	// later.
	memoryErr := p.prepare()
	cfg, err := config.Parse(args, environ)
	if errors.Is(err, config.ErrHelp) && p.terminal && slices.Contains(args, "-h") {
		fmt.Fprint(p.stdout, briefHelp)
		return 0
	}
	if err != nil {
		p.explain(err)
		return config.ExitCode(err)
	}
	config.HideSecrets(args) // in os.Args, which /debug/vars and /debug/pprof/cmdline return
	logger, closeLogs, err := cfg.Log.Build()
	if err != nil {
		p.explain(err)
		return 1
	}
	if !cfg.Log.ShowsWarnings() {
		p.warn(cfg.Warnings)
	}
	if memoryErr != nil {
		logger.Warn("cannot read a memory limit of this process, so it may use too much memory; to set a limit, use GOMEMLIMIT", zap.Error(memoryErr))
	}
	cfg.OwnProcess = true
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	child.EndWithParent(signals)
	received, err := p.serve(cfg, logger, signals)
	for received == nil && errors.Is(err, server.ErrStartAgain) {
		received, err = p.serve(cfg, logger, signals)
	}
	if errors.Is(err, server.ErrLeft) {
		err = nil // as requested
	}
	if err != nil {
		logger.Error("upkeep failed", zap.Error(err))
	}
	if closeErr := closeLogs(); closeErr != nil {
		fmt.Fprintf(p.stderr, "upkeep: closing the log: %v\n", closeErr)
	}
	switch {
	case received != nil:
		return raise(received)
	case errors.Is(err, server.ErrRetired):
		return exitRetired
	case err != nil:
		return 1
	default:
		return 0
	}
}

// explainConfig prints the effective settings and their sources, and checks the files that they name. It does not
// start the member.
func (p program) explainConfig(args, environ []string) int {
	cfg, err := config.Explain(p.stdout, args, environ)
	if err == nil {
		p.warn(cfg.Warnings)
		err = server.CheckFiles(cfg)
	}
	if err != nil {
		p.explain(err)
	}
	return config.ExitCode(err)
}

func (p program) warn(warnings []config.Warning) {
	for _, w := range warnings {
		fmt.Fprintf(p.stderr, "upkeep: warning: %s\n", w)
	}
}

// explain prints an error to stderr. If the user has only asked for the help or the version, explain prints that text
// to stdout instead.
func (p program) explain(err error) {
	var usage *config.UsageError
	switch {
	case errors.Is(err, config.ErrHelp):
		config.WriteUsage(p.stdout)
	case errors.Is(err, config.ErrVersion):
		writeVersion(p.stdout)
	case errors.As(err, &usage):
		fmt.Fprintf(p.stderr, "%v\nRun upkeep --help for all flags.\n", err)
	default:
		for line := range strings.Lines(err.Error()) {
			fmt.Fprintf(p.stderr, "upkeep: %s\n", strings.TrimSpace(line))
		}
	}
}

// serve runs the member until a signal arrives or the member stops by itself. It returns the signal, or nil if there
// was none.
func (p program) serve(cfg *config.Config, logger *zap.Logger, signals <-chan os.Signal) (os.Signal, error) {
	announce(cfg, logger)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	opened, ended := make(chan member, 1), make(chan struct{})
	var reporting sync.WaitGroup
	reporting.Go(func() { p.report(opened, ctx.Done(), ended) })
	defer reporting.Wait()
	defer close(ended)
	type started struct {
		member member
		err    error
	}
	starting := make(chan started, 1)
	go func() {
		m, err := p.start(ctx, cfg, logger)
		starting <- started{m, err}
	}()
	var received os.Signal
	var s started
	select {
	case s = <-starting:
	case received = <-signals:
		logger.Info("received signal while starting; shutting down", zap.Stringer("signal", received))
		cancel()
		s = <-starting
	}
	switch {
	case s.err != nil && received != nil:
		return received, nil // the signal interrupted the start
	case s.err != nil:
		return nil, s.err
	case received != nil:
		return received, s.member.Close()
	}
	opened <- s.member
	select {
	case <-s.member.Done():
		return nil, errors.Join(s.member.Err(), s.member.Close())
	case received = <-signals:
	}
	logger.Info("received signal; shutting down", zap.Stringer("signal", received))
	signal.Reset() // a second signal ends the program at once
	cancel()
	p.notify("STOPPING=1")
	err := s.member.Close()
	if err == nil {
		logger.Info("closed upkeep server")
	}
	return received, err
}

// announce logs the member's settings before it starts.
func announce(cfg *config.Config, logger *zap.Logger) {
	if cfg.File != "" {
		logger.Info("loaded server configuration, other configuration command line flags and environment variables will be ignored if provided",
			zap.String("path", cfg.File))
	}
	for _, w := range cfg.Warnings {
		w.Log(logger)
	}
	dir := cfg.DataDir
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	logger.Info("starting an upkeep server",
		zap.String("upkeep-version", server.Version), zap.String("etcd-version", server.APIVersion), zap.String("git-sha", gitSHA()),
		zap.String("go-version", runtime.Version()), zap.String("name", cfg.Name), zap.String("data-dir", dir), zap.String("wal-dir", cfg.WALDir),
		zap.Strings("listen-peer-urls", config.URLStrings(cfg.ListenPeerURLs)),
		zap.Strings("listen-client-urls", config.URLStrings(cfg.ListenClientURLs)),
		zap.Strings("initial-advertise-peer-urls", config.URLStrings(cfg.AdvertisePeerURLs)),
		zap.Strings("advertise-client-urls", config.URLStrings(cfg.AdvertiseClientURLs)),
		zap.String("initial-cluster", config.FormatInitialCluster(cfg.InitialCluster)), zap.Strings("join", cfg.Join),
		zap.String("initial-cluster-state", string(cfg.InitialClusterState)),
		zap.Duration("heartbeat-interval", cfg.HeartbeatInterval), zap.Duration("election-timeout", cfg.ElectionTimeout),
		zap.Int64("quota-backend-bytes", cfg.QuotaBackendBytes),
		zap.String("auto-compaction-mode", cfg.AutoCompaction.Mode), zap.Duration("auto-compaction-period", cfg.AutoCompaction.Period),
		zap.Int64("auto-compaction-revisions", cfg.AutoCompaction.Revisions),
	)
}
