package command

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// untilSignal returns a context that ends with ctx, and on SIGINT or SIGTERM. When it ends, the caller releases the lock or the
// leadership.
func untilSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}

// newSession creates the session that holds a lock or a leadership. Like etcdctl, it waits as long as a majority of the
// members is missing. After the command timeout, it prints why.
func (c *connector) newSession(client *clientv3.Client, options ...concurrency.SessionOption) (*concurrency.Session, error) {
	created := make(chan struct{})
	var notice sync.WaitGroup
	notice.Go(func() {
		select {
		case <-created:
		case <-time.After(c.opts.commandTimeout):
			if problem := problemOf(client); problem != "" {
				fmt.Fprintln(c.err, "Waiting:", problem)
			}
		}
	})
	session, err := concurrency.NewSession(client, options...)
	close(created)
	notice.Wait()
	return session, err
}

// endSession revokes the lease of the session. If that fails, the lease expires.
func endSession(session *concurrency.Session) { _ = session.Close() }

// errExpired is the cause if the lease of a session ends. The text is etcdctl's.
var errExpired = errors.New("session expired")

// errKeyDeleted is the cause if somebody deletes the key of a lock or a leadership, which then passes to the next in the
// queue.
var errKeyDeleted = errors.New("its key was deleted")

// untilLost returns a context that ends when the session ends. lose ends it earlier, with the cause.
func untilLost(ctx context.Context, session *concurrency.Session) (held context.Context, lose context.CancelCauseFunc) {
	held, lose = context.WithCancelCause(ctx)
	go func() {
		if routine.Await(held, session.Done()) == nil {
			lose(errExpired)
		}
	}()
	return held, lose
}

// watchKey calls lose when the key of a lock or a leadership no longer exists. It returns when held ends.
func watchKey(held context.Context, lose context.CancelCauseFunc, client *clientv3.Client, key string) {
	const pause = time.Second // before another attempt, for example after a compaction or without a majority
	for held.Err() == nil {
		resp, err := client.Get(held, key)
		switch {
		case err != nil: // the session ends if this continues
		case len(resp.Kvs) == 0:
			lose(errKeyDeleted)
		default:
			for changes := range client.Watch(held, key, clientv3.WithRev(resp.Header.Revision+1), clientv3.WithFilterPut()) {
				if len(changes.Events) > 0 {
					lose(errKeyDeleted)
				}
			}
		}
		_ = routine.Sleep(held, pause) // the loop checks held
	}
}

// causeOf returns the reason why held has ended, or err if it has not.
func causeOf(held context.Context, err error) error {
	if held.Err() != nil {
		return context.Cause(held)
	}
	return err
}

func newLock(a *app) *cobra.Command {
	var ttl int
	cmd := &cobra.Command{
		Use:   "lock <lockname> [exec-command arg1 arg2 ...]",
		Short: "Acquires a lock and holds it while a command runs, or until interrupted",
		Long: `Acquires a lock and holds it until interrupted. If a command is given, the lock
is held while the command runs, and the exit code is the command's. The command
gets the key and the revision of the lock in ETCD_LOCK_KEY and ETCD_LOCK_REV.
Put a command that has flags after --. SIGINT and SIGTERM are passed on to the
command, and the lock is released when it has ended.

The lock can be lost while the command runs, for example if this machine cannot
reach the cluster for longer than --ttl. Then the command and the processes that
it has started are ended: with SIGTERM and, if they still run 5 seconds later,
with SIGKILL. The exit code is 1.`,
	}
	cmd.Flags().IntVar(&ttl, "ttl", 10, "seconds after which the lock is released if its holder dies")
	cmd.Args = atLeast(1, "lock takes a lock name argument and an optional command to execute")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.whenConnected(cmd, func(client *clientv3.Client, out printer.Printer) error {
			session, err := a.newSession(client, concurrency.WithTTL(ttl))
			if err != nil {
				return err
			}
			defer endSession(session)
			held, lose := untilLost(cmd.Context(), session)
			defer lose(nil)
			ctx, stop := untilSignal(held)
			defer stop()
			mutex := concurrency.NewMutex(session, args[0])
			if err := mutex.Lock(ctx); err != nil {
				return causeOf(held, err)
			}
			if len(args) == 1 {
				return a.hold(ctx, held, lose, out, client, mutex.Key(), func() error { return mutex.Unlock(cmd.Context()) })
			}
			go watchKey(held, lose, client, mutex.Key())
			err = a.runLocked(ctx, held, args[1:], mutex)
			if held.Err() == nil {
				released, releaseErr := client.Delete(cmd.Context(), mutex.Key())
				if releaseErr != nil || released.Deleted > 0 {
					return errors.Join(err, releaseErr)
				}
				lose(errKeyDeleted) // this process was suspended, and has not noticed it yet
			}
			return fmt.Errorf("the lock was lost while the command ran: %w", context.Cause(held))
		})
	}
	return cmd
}

// hold prints the key of the lock or leadership, and releases it when ctx ends. If held ends first, it returns the cause.
func (a *app) hold(ctx, held context.Context, lose context.CancelCauseFunc, out printer.Printer, client *clientv3.Client, key string,
	release func() error,
) error {
	resp, err := client.Get(ctx, key)
	if err == nil && len(resp.Kvs) == 0 {
		err = errors.New("lock lost on init")
	}
	if err == nil {
		err = out.Print(printer.Get{Response: resp})
	}
	if err != nil {
		return causeOf(held, err)
	}
	go watchKey(held, lose, client, key)
	<-ctx.Done()
	if held.Err() != nil {
		return context.Cause(held)
	}
	return release()
}

// endGrace is the time that a command has to end by itself after the lock was lost.
const endGrace = 5 * time.Second

// runLocked runs a command while the lock is held, and returns an error with the command's exit code. It passes signals on
// to the command. When held ends, it ends the command, because another process may have the lock. If ctx has ended
// already, it does not start the command.
func (s *streams) runLocked(ctx, held context.Context, command []string, mutex *concurrency.Mutex) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	variables := []string{"ETCD_LOCK_KEY=" + mutex.Key(), fmt.Sprintf("ETCD_LOCK_REV=%d", mutex.Header().Revision)}
	if s.host != nil {
		return s.host.exec(held, command, variables)
	}
	run := exec.Command(command[0], command[1:]...)
	run.Env = append(os.Environ(), variables...)
	run.Stdout, run.Stderr = s.rawOut, s.rawErr
	job, err := startJob(run)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- run.Wait() }()
	for running := true; running; {
		select {
		case err = <-ended:
			running = false
		case received := <-signals:
			job.pass(received)
		case <-held.Done():
			fmt.Fprintln(s.err, "The lock was lost. Ending the command.")
			job.end(endGrace)
			err, running = <-ended, false
		}
	}
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() > 0 {
		return fail(exit.ExitCode(), err)
	}
	return err
}

func newElect(a *app) *cobra.Command {
	var listen bool
	cmd := &cobra.Command{
		Use:   "elect <election-name> [proposal]",
		Args:  between(1, 2, "elect takes one election name argument and an optional proposal argument"),
		Short: "Runs for leader in an election and leads until interrupted, or observes the election",
	}
	cmd.Flags().BoolVarP(&listen, "listen", "l", false, "observe the leader")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case listen && len(args) == 2:
			return badArgs("proposal given but -l is set")
		case !listen && len(args) == 1:
			return badArgs("no proposal argument but -l not set")
		}
		return a.whenConnected(cmd, func(client *clientv3.Client, out printer.Printer) error {
			// Handle signals only after this call. Until then, there is nothing to release, so a signal may simply end the
			// program.
			session, err := a.newSession(client)
			if err != nil {
				return err
			}
			defer endSession(session)
			election := concurrency.NewElection(session, args[0])
			if listen {
				ctx, stop := untilSignal(cmd.Context())
				defer stop()
				return observe(ctx, out, election)
			}
			held, lose := untilLost(cmd.Context(), session)
			defer lose(nil)
			ctx, stop := untilSignal(held)
			defer stop()
			if err := election.Campaign(ctx, args[1]); err != nil {
				return causeOf(held, err)
			}
			return a.hold(ctx, held, lose, out, client, election.Key(), func() error { return election.Resign(cmd.Context()) })
		})
	}
	return cmd
}

func observe(ctx context.Context, out printer.Printer, election *concurrency.Election) error {
	for resp := range election.Observe(ctx) {
		if err := out.Print(printer.Get{Response: resp}); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return errors.New("elect: observer lost")
}
