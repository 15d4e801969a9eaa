package local

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// runExec runs a command with a cluster of its own.
func (o *options) runExec() error {
	if _, err := exec.LookPath(o.command[0]); err != nil {
		return cannotRun(err)
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, stopSignals()...)
	defer signal.Stop(signals)
	ctx, cancel := untilSignal()
	defer cancel()
	return o.withWorkspace(ctx, os.Stderr, func(w *workspace) error {
		i, err := w.launchForProgram(ctx, w.config)
		if err != nil {
			return err
		}
		if err = context.Cause(ctx); err == nil {
			err = runCommand(o.command, i.commandEnviron(), signals)
		}
		return errors.Join(err, i.stop())
	})
}

// cannotRun adds the exit code that a shell has for a command that does not start.
func cannotRun(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, exitStatus(127))
	}
	return errors.Join(err, exitStatus(126))
}

// runCommand runs a command in this terminal. It passes signals on instead of returning, because the command may need
// the cluster to clean up.
func runCommand(words, environ []string, signals <-chan os.Signal) error {
	cmd := exec.Command(words[0], words[1:]...) //nolint:gosec // the user has asked for this command
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = environ, os.Stdin, os.Stdout, os.Stderr
	if err := cmd.Start(); err != nil {
		return cannotRun(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case received := <-signals:
			if received != syscall.SIGINT || !sharesInterrupts() {
				_ = cmd.Process.Signal(received) // it may have just ended
			}
		case err := <-ended:
			exit, failed := errors.AsType[*exec.ExitError](err)
			if !failed {
				return err
			}
			if status, ok := exit.Sys().(syscall.WaitStatus); ok && status.Signaled() {
				return exitStatus(128 + int(status.Signal()))
			}
			return exitStatus(exit.ExitCode())
		}
	}
}
