package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/local/shop"
	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/snapshot/backup/s3"
)

// gcPercent makes garbage collections rarer than by default, because the heap of a test is small, and the command
// `advance` allocates a lot.
const gcPercent = 400

// workspace has everything that a run needs before it starts members.
type workspace struct {
	*options
	config localcluster.Config
	dir    *dataDir   // nil if the run does not use --data-dir
	log    *logFile   // nil for virtual members of a program, which are faster without a log
	usual  *morePorts // etcd's usual port; nil without --explore
	// quit ends the run. It is nil if the run ends with its command.
	quit     func()
	cleanups []func() error
}

// withWorkspace prepares a workspace, calls run, and cleans up. notes receives messages about the data directory.
func (o *options) withWorkspace(ctx context.Context, notes io.Writer, run func(*workspace) error) (err error) {
	w := &workspace{options: o, config: localcluster.Config{Plan: o.Plan}}
	defer func() {
		err = withPortOwner(err)
		for _, cleanup := range slices.Backward(w.cleanups) {
			err = errors.Join(err, cleanup())
		}
	}()
	if err := w.prepare(ctx, notes); err != nil {
		return err
	}
	if w.dir != nil {
		w.dir.keepOwner() // this process may be killed
	}
	return run(w)
}

func (w *workspace) atEnd(cleanup func() error) { w.cleanups = append(w.cleanups, cleanup) }

func (w *workspace) prepare(ctx context.Context, notes io.Writer) (err error) {
	// Check the flags and the source before anything changes in the data directory.
	environ := memberEnv(os.Environ(), w.Members)
	if err := cmp.Or(w.takeCertificate(environ), w.config.CheckFlags(environ), w.setEngine()); err != nil {
		return err
	}
	if w.from != "" {
		if err := w.copySource(ctx, environ, notes); err != nil {
			return err
		}
	}
	if w.usesDataDir() {
		if w.dir, err = openDataDir(w.Dir); err != nil {
			return fmt.Errorf("--data-dir: %w", err)
		}
		w.atEnd(w.dir.close)
	}
	if w.dir != nil && !w.Virtual {
		err = w.useDataDir(ctx, notes)
	} else {
		err = w.useTempDir(ctx)
	}
	if err == nil && w.config.TLS {
		_, err = w.config.Certificates().Client()
	}
	if err != nil || w.explore || w.Virtual && w.json {
		return err
	}
	return w.openLog()
}

func (w *workspace) setEngine() (err error) {
	s := &w.config.Engine
	s.Speed, s.StrictLeases, s.Seed = w.speed, w.strictLeases, w.seed
	if w.demo {
		s.LoadByMember = shop.Run
	}
	if s.LongestAdvance, err = longestAdvance(); err != nil || !w.forProgram() {
		return err
	}
	if dir := os.Getenv(recordVariable); dir != "" && w.Virtual {
		s.RecordDir = absolute(dir)
	}
	return followExplorer(s)
}

func (w *workspace) useTempDir(ctx context.Context) error {
	create := tempDir
	if w.Virtual {
		debug.SetGCPercent(gcPercent)
		create = virtualTempDir
	}
	dir, remove, err := create()
	if err != nil {
		return err
	}
	w.atEnd(remove)
	w.config.Dir, w.config.Disposable = dir, true
	return w.checkPlan(ctx)
}

// checkPlan returns an error if the members cannot start. For a program, it chooses free ports.
func (w *workspace) checkPlan(ctx context.Context) error {
	c := &w.config
	c.Environ = memberEnv(os.Environ(), len(c.Specs()))
	if c.Continues && !w.given["--"] && len(c.Flags) > 0 {
		if err := c.CheckFlags(c.Environ); err != nil {
			return withLastFlags(err, c.Flags)
		}
	}
	for _, s := range c.Specs() {
		if program := c.Programs[s.Number]; program != "" {
			if _, err := exec.LookPath(program); err != nil {
				return fmt.Errorf("%s ran etcd in the last run: %w; name it with --etcd, or use --etcd=''", s.Name, err)
			}
		}
	}
	if c.Host != "" {
		l, err := net.Listen("tcp", net.JoinHostPort(c.Host, "0"))
		if err != nil {
			return fmt.Errorf("--host %s is not an address of this machine; choose another one, such as 127.0.0.1", c.Host)
		}
		l.Close()
	}
	if err := w.checkFounding(ctx); err != nil {
		return err
	}
	switch free := w.forProgram() && (!w.given["base-port"] || w.BasePort == 0); {
	case c.Virtual && free:
		c.BasePort = 0
	case w.demo && !w.given["base-port"] && c.CheckPorts() != nil: // it keeps no data, so any ports will do
		c.BasePort = 0
	case c.Virtual:
	case !free:
		return c.CheckPorts()
	case !c.Continues || c.CheckPorts() != nil:
		if c.Continues { // an earlier run may have moved the members already
			if c.BasePort = w.dir.saved.BasePort; c.CheckPorts() == nil {
				return nil
			}
		}
		release, err := c.ChoosePorts()
		w.atEnd(func() error { release(); return nil })
		return err
	}
	return nil
}

// checkFounding finds the reasons why new processes would not serve clients, before --fresh deletes the old data.
func (w *workspace) checkFounding(ctx context.Context) error {
	if w.config.Continues || w.Virtual {
		return nil
	}
	if w.fresh && !w.noConsole && !w.forProgram() {
		page, err := openConsoleServer(w.consolePort, nil)
		if page.stop(); err != nil {
			return err
		}
	}
	flags, err := w.config.Parse(1, w.config.Environ)
	if err != nil || flags.Upkeep.BackupTo == "" {
		return err
	}
	used, err := engine.HasBackups(ctx, flags.Upkeep.BackupTo, s3.Open)
	if err != nil {
		return fmt.Errorf("--upkeep-backup-to: %w", err)
	}
	if used {
		return fmt.Errorf("--upkeep-backup-to %s has backups of an earlier cluster, and a new one needs a location of "+
			"its own; move them away, or choose another location; nothing was changed", flags.Upkeep.BackupTo)
	}
	return nil
}

// instance is a running cluster with its control port.
type instance struct {
	*localcluster.Cluster
	w   *workspace
	api httpServer
	// url is the control URL, and console that of the console, if there is one.
	url, console string
}

// launch starts a cluster. It does not wait until it serves clients.
func (w *workspace) launch(config localcluster.Config, console string) (_ *instance, err error) {
	if w.dir == nil { // otherwise, useDataDir has done this
		if err := w.restoreSource(config); err != nil {
			return nil, err
		}
	}
	if w.log != nil {
		config.Out = io.MultiWriter(w.log, cmp.Or(config.Out, io.Discard))
	}
	i := &instance{w: w, console: console}
	if i.Cluster, err = localcluster.Start(config); err != nil {
		return nil, err
	}
	i.Offer(loginIn(os.Getenv))
	if err := i.serveControl(); err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// launchForProgram starts a cluster, and waits until it serves clients. It shows the logs only if this fails.
func (w *workspace) launchForProgram(ctx context.Context, config localcluster.Config) (*instance, error) {
	var output tail
	if w.logs {
		config.Out = lineWriter(os.Stderr)
	} else if !config.Virtual {
		config.Out = &output
	}
	i, err := w.launch(config, "")
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeoutCause(ctx, longestStart, errSlowStart)
	defer cancel()
	await := i.AwaitAll
	if config.Continues {
		await = i.Await // a member may have been removed, or damaged on purpose
	}
	if err := await(limited); err != nil {
		if ctx.Err() == nil {
			err = fmt.Errorf("%s%w", output.String(), err)
		}
		return nil, errors.Join(err, i.stop())
	}
	fmt.Fprint(os.Stderr, i.hostWarning(ctx))
	return i, nil
}

// longestStart is how long programs and scripts wait for a cluster.
const longestStart = 2 * time.Minute

var errSlowStart = fmt.Errorf("some members do not serve clients after %v", longestStart)

func (i *instance) stop() error {
	defer i.api.stop()
	return i.Close()
}
