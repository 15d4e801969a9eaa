package local

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"

	"google.golang.org/grpc/grpclog"

	"github.com/upkeep-kv/upkeep/server/config"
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
		for line := range strings.Lines(strings.TrimSpace(err.Error())) {
			fmt.Fprintf(os.Stderr, "upkeep local: %s\n", strings.TrimSpace(line))
		}
	}
	if code, ok := errors.AsType[exitStatus](err); ok {
		return int(code)
	}
	return config.ExitCode(err)
}

// exitStatus is an error without a message, which determines the exit code.
type exitStatus int

func (exitStatus) Error() string { return "" }

func runLocal(args []string) error {
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	if os.Getenv(standInVariable) != "" {
		return runAsEtcd(args)
	}
	o, err := parseOptions(args)
	switch {
	case err != nil:
		return err
	case o.words != nil:
		return o.runRemote()
	case o.mode == "start" && os.Getenv(detachedVariable) == "":
		return o.runStart()
	case o.mode == "exec":
		return o.runExec()
	}
	background := o.inBackground() // may wait, and must not keep Ctrl-C from ending the program
	ctx, cancel := untilSignal()
	defer cancel()
	switch {
	case background != nil:
		return o.attach(ctx, background)
	case o.explore:
		return o.runExplorer(ctx)
	case o.json:
		return o.runForProgram(ctx)
	case o.mode == "start":
		return o.runDetached(ctx)
	}
	return o.runInForeground(ctx)
}

// stopSignals are the signals that ask the program to stop. nohup starts it with SIGHUP ignored.
var stopSignals = sync.OnceValue(func() []os.Signal {
	if signal.Ignored(syscall.SIGHUP) {
		return []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	}
	return []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP}
})

// untilSignal returns a context that ends when the program is asked to stop.
func untilSignal() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), stopSignals()...)
}
