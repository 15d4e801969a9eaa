package local

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/subprocess"
)

const (
	// detachedVariable is set for the process that "start" leaves in the background.
	detachedVariable = "UPKEEP_LOCAL_DETACHED"
	// servesLine is the last line of its output. It means that the cluster serves clients.
	servesLine = "\x00serves\n"
	// lostRace is its exit code if another process has locked the directory first.
	lostRace = 75
)

// runStart makes sure that the cluster runs in the background.
func (o *options) runStart() error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), longestStart, fmt.Errorf(
		"%w, and keep trying; the log shows why: %s\n"+
			"if most of them have lost their data, stop the cluster, and start it with -- --force-new-cluster",
		errSlowStart, commandFor(o.Dir, "logs")))
	defer cancel()
	for ctx.Err() == nil {
		r, err := connectTo(o.Dir)
		switch {
		case errors.Is(err, project.ErrNotRunning):
			err = o.detach(ctx)
		case err != nil:
		case o.differsFrom(r.description):
			return errUnchanged(o.Dir)
		default:
			fmt.Println("the cluster is already running")
			err = r.print(ctx, os.Stdout, "banner", fleet.Login{})
		}
		if err != exitStatus(lostRace) {
			return err
		}
	}
	return context.Cause(ctx)
}

func errUnchanged(dir string) error {
	return fmt.Errorf("the cluster in %s is already running, and is unchanged; to apply these flags, first run: %s",
		dir, commandFor(dir, "stop"))
}

// differsFrom reports whether the command line asks for something else than the running cluster.
func (o *options) differsFrom(d description) bool {
	plan, moves := o.after(d.Plan)
	for name, same := range map[string]bool{
		"virtual": o.Virtual == d.Virtual, "clock": o.speed == d.Speed, "seed": o.seed == d.Seed,
		"strict-leases": o.strictLeases == d.StrictLeases, "no-console": o.noConsole == (d.Console == ""),
		"console-port": o.consolePort == 0 || strings.Contains(d.Console, fmt.Sprintf(":%d/", o.consolePort)),
		"demo":         o.demo == d.Demo,
		"fresh":        !o.fresh, "from": false, "host": plan.Host == d.Plan.Host, "like": plan.Like == d.Plan.Like,
		"etcd": maps.Equal(plan.Programs, d.Plan.Programs), "--": slices.Equal(plan.Flags, d.Plan.Flags),
	} {
		if o.given[name] && !same {
			return true
		}
	}
	return moves
}

// detach runs this command line in a process that outlives this one, and copies its output until it serves clients.
func (o *options) detach(ctx context.Context) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(program, append([]string{"local"}, o.args...)...)
	cmd.Args[0] = os.Args[0] // the banner calls the program as the user has called it

	var failure strings.Builder // a caller that reads our own output to its end must not wait for the cluster
	cmd.Env, cmd.SysProcAttr, cmd.Stderr = append(os.Environ(), detachedVariable+"=1"), subprocess.Detached(), &failure
	withholdInheritedFiles()
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() { // ends with the program
		for lines := bufio.NewReader(output); ; {
			line, err := lines.ReadString('\n')
			if line == servesLine {
				result <- nil
				return
			}
			if fmt.Print(line); err != nil {
				break
			}
		}
		_ = cmd.Wait() // the state has the result
		if code := cmd.ProcessState.ExitCode(); code > 0 {
			fmt.Fprint(os.Stderr, failure.String())
			result <- exitStatus(code)
			return
		}
		result <- errors.New("the cluster was stopped before it served clients")
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// runDetached runs the cluster in the process that detach has started.
func (o *options) runDetached(ctx context.Context) error {
	os.Unsetenv(detachedVariable)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // the reader of the output may end at any time
	out := o.quiet(os.Stdout)
	err := o.runForUser(ctx, out, o.useColor(false), func(ctx context.Context, i *instance, serves <-chan struct{}) error {
		for {
			select {
			case <-ctx.Done():
				return nil
			case <-serves:
				out.mute()
				fmt.Print(servesLine)
				serves = nil
			case <-time.After(time.Second):
				if i.w.dir.isDeleted() {
					return nil // no command could find the cluster to stop it
				}
			}
		}
	})
	if errors.Is(err, errInUse) {
		return exitStatus(lostRace)
	}
	return err
}
