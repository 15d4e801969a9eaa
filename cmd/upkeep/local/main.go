package local

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"google.golang.org/grpc/grpclog"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/cmd/internal/engine"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/portuse"
)

// Main runs "upkeep local" with the arguments after it and returns the exit code.
func Main(args []string) int {
	err := runLocal(args)
	if errors.Is(err, flag.ErrHelp) {
		_, usage := Flags()
		fmt.Print(usage)
		return 0
	}
	if err != nil {
		for line := range strings.Lines(err.Error()) {
			fmt.Fprintf(os.Stderr, "upkeep local: %s\n", strings.TrimSpace(line))
		}
	}
	return config.ExitCode(err)
}

func runLocal(args []string) error {
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	o, err := parseOptions(args)
	if err != nil {
		return err
	}
	if o.from != "" {
		remove, err := o.copySource(memberEnv(os.Environ(), o.members))
		if err != nil {
			return err
		}
		defer func() { _ = remove() }() // a later run deletes what remains
	}
	switch {
	case o.virtual:
		return runVirtual(o)
	case o.json:
		return runForProgram(o)
	}
	environ := memberEnv(os.Environ(), o.members)
	var force bool
	o.extra, environ, force = takeForce(o.extra, environ)
	// Check the members' flags before changing anything on disk.
	if err := checkExtra(o.specs(), environ); err != nil {
		return err
	}
	last, err := planDir(o)
	if err != nil {
		return err
	}
	specs := o.specs()
	if err := checkPorts(specs); err != nil {
		return err
	}
	held, err := prepareDir(o, last)
	if err != nil {
		return err
	}
	defer held.Close()
	if err = o.completeRefounding(held); err == nil && force {
		err = o.refound(context.Background(), held)
	}
	if err != nil {
		return err
	}
	specs = o.specs()
	if err := o.restoreSource(specs); err != nil {
		return err
	}
	var client, console *tls.Config
	if o.tls {
		certificates := certificatesIn(o.dataDir)
		if client, err = certificates.client(); err != nil {
			return err
		}
		if console, err = certificates.console(client); err != nil {
			return err
		}
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, cancel := untilSignal()
	defer cancel()
	screen, err := openConsole(os.Stdin, os.Stdout, words(processes{}.Supports), cancel)
	if err != nil {
		return err
	}
	defer screen.restore()
	p, ctl := palette{o.useColor(screen.color)}, findCtl(program)
	c := newCluster(o, program, environ, o.quiet(screen.out), client)
	c.palette, c.saveLayout = p, func() error { return writeLayout(held, o.layout()) }
	if o.consolePort >= 0 {
		if c.console, err = openConsoleServer(o.consolePort, ctl, console); err != nil {
			return err
		}
	}
	c.banner = bannerText(p, o, specs, ctl, c.console.address())
	for _, s := range specs {
		if err := c.add(s); err != nil {
			return err
		}
	}
	if c.continues = last != nil && !o.fresh; c.continues {
		fmt.Fprintf(screen.out, "continuing with the data in %s\n", o.dataDir)
	}
	rescued, _ := vfs.Find(o.dataDir, engine.RescuedFiles)
	for _, path := range rescued {
		fmt.Fprintf(screen.out, "the restore of %s was interrupted; if data is missing, move this file to another directory, and use it with "+
			"--fresh --from; otherwise, delete it\n", path)
	}
	return c.run(ctx, screen.commands)
}

// untilSignal returns a context that ends when the program is asked to stop.
func untilSignal() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
}

// add opens the link of a member, and adds the member to the list of members that can be started.
func (c *cluster) add(s spec) error {
	if m := c.unused[s.number]; m != nil {
		delete(c.unused, s.number)
		m.args, c.members = s.args, append(c.members, m)
		return nil
	}
	m := &member{spec: s}
	if _, err := c.network.JoinAt(s.peerAddress(), s.name, s.linkedAddress(), func() int { return int(m.pid.Load()) }); err != nil {
		return fmt.Errorf("member %s: %w", s.name, err)
	}
	c.members = append(c.members, m)
	return nil
}

// checkPorts returns an error for each port that is in use. It is called before any member is started.
func checkPorts(specs []spec) error {
	var errs []error
	for _, s := range specs {
		for _, address := range slices.Compact([]string{s.clientAddress(), s.servedAddress(), s.peerAddress(), s.linkedAddress()}) {
			l, err := net.Listen("tcp", address)
			if err != nil {
				errs = append(errs, portError(s.name, err, address))
				continue
			}
			l.Close()
		}
	}
	return errors.Join(errs...)
}

func portError(member string, err error, address string) error {
	return fmt.Errorf("member %s: %w; choose other ports with --base-port", member, portuse.Explain(err, address))
}

// findCtl returns the command that calls upkeepctl: its path if it is in the same directory as this program, otherwise
// just its name.
func findCtl(program string) string {
	path := filepath.Join(filepath.Dir(program), "upkeepctl"+filepath.Ext(program))
	if _, err := os.Stat(path); err != nil {
		return "upkeepctl"
	}
	if dir, err := os.Getwd(); err == nil {
		if relative, err := filepath.Rel(dir, path); err == nil && !strings.HasPrefix(relative, "..") {
			if separator := string(filepath.Separator); !strings.Contains(relative, separator) {
				relative = "." + separator + relative // the shell would search for a name without a directory in PATH
			}
			return relative
		}
	}
	return path
}
