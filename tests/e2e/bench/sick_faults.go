package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/upkeep-kv/upkeep/harness/subprocess"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// memberFault is a fault of the row sick.
type memberFault struct {
	name  string
	apply applyFault
}

// applyFault returns once a member has a fault. After the measurement, the caller must call end, which returns an error
// if the fault has had no effect, or has ended early.
type applyFault func(ctx context.Context, c *cluster, member int) (end func() error, err error)

var memberFaults = []memberFault{
	{"killed", signalMember((*subprocess.Process).Kill)},
	{"frozen", signalMember((*subprocess.Process).Pause)},
	{"disk stalls for 2 s", endAfter(2*time.Second, delaySyncs("", time.Minute))},
	{"disk hangs", delaySyncs("", time.Minute)},
	{"database hangs", delaySyncs("member/snap/db", time.Minute)},
	{"syncs of 300 ms", delaySyncs("", 300*time.Millisecond)},
}

// endAfter ends a fault during the measurement.
func endAfter(length time.Duration, apply applyFault) applyFault {
	return func(ctx context.Context, c *cluster, member int) (func() error, error) {
		end, err := apply(ctx, c, member)
		if err != nil {
			return nil, err
		}
		ended := make(chan error, 1)
		time.AfterFunc(length, func() { ended <- end() })
		return func() error { return <-ended }, nil
	}
}

func signalMember(send func(*subprocess.Process) error) applyFault {
	return func(_ context.Context, c *cluster, member int) (func() error, error) {
		if hasEnded(c.processes[member]) {
			return nil, fmt.Errorf("the member has already ended:\n%s", c.logTail())
		}
		return func() error { return nil }, send(c.processes[member])
	}
}

// delaySyncs delays each sync of a file in the data directory, or of all files if the name is empty.
func delaySyncs(name string, delay time.Duration) applyFault {
	return func(ctx context.Context, c *cluster, member int) (func() error, error) {
		log, err := os.Create(filepath.Join(c.dir, "strace.log"))
		if err != nil {
			return nil, err
		}
		defer log.Close()
		output := func() []byte { text, _ := os.ReadFile(log.Name()); return text }
		cmd := exec.Command("strace", "-f", "-p", fmt.Sprint(c.processes[member].PID()), "-e", "signal=none",
			"-e", "trace=fsync,fdatasync", "-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()))
		if name != "" {
			cmd.Args = append(cmd.Args, "-P", filepath.Join(c.dir, memberName(member), name))
		}
		cmd.Stderr = log
		strace, err := subprocess.Start(cmd)
		if err != nil {
			return nil, err
		}
		stop := func() { _ = strace.Kill(); strace.Wait() }
		for !bytes.Contains(output(), []byte(" attached")) {
			if hasEnded(strace) || routine.Sleep(ctx, time.Millisecond) != nil {
				stop()
				return nil, fmt.Errorf("strace could not attach to the member, which needs root: %s", output())
			}
		}
		return func() error {
			defer stop()
			switch {
			case hasEnded(strace) && !hasEnded(c.processes[member]):
				return fmt.Errorf("strace has ended early: %s", output())
			case !bytes.Contains(output(), []byte("sync(")):
				return fmt.Errorf("strace has delayed no sync: %s", output())
			}
			return nil
		}, nil
	}
}

func hasEnded(p *subprocess.Process) bool {
	select {
	case <-p.Exited():
		return true
	default:
		return false
	}
}
