package wide

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/tests/support/proctime"
)

// trial is one execution of an operation.
type trial struct {
	*side
	ctx context.Context
	way way
	// timed sends requests to the first member as user, through the interface of the job, and runs the clock. plain
	// sends them as root, through gRPC.
	timed, plain api
	user         string
	clock        stopwatch
}

// stopwatch measures from the first call of start until the last call of lap.
type stopwatch struct {
	servers      func() (time.Duration, error)
	began, ended time.Time
	// The CPU time counts until the call of settle. It thus includes work that the servers do right after their answer.
	cpuBefore, cpu time.Duration
	settled        bool
	// client is the CPU time of the clients until the last lap: that of this process, or that of commands.
	client, ownBefore time.Duration
}

func (s *stopwatch) start() {
	if s.began.IsZero() {
		s.cpuBefore = must(s.servers())
		s.ownBefore = ownCPU()
		s.began = time.Now()
	}
}

// lap follows an answer that this process has received.
func (s *stopwatch) lap() {
	s.ended = time.Now()
	s.client = ownCPU() - s.ownBefore
}

// lapOfCommand follows a command that has done its work at a certain time, with this CPU time as a client.
func (s *stopwatch) lapOfCommand(done time.Time, client time.Duration) {
	s.ended = done
	s.client += client
}

func ownCPU() time.Duration {
	used, _ := proctime.Of(self) // on a system without it, reading the time of the servers fails, too
	return used
}

var self = os.Getpid()

// restart discards the time so far.
func (s *stopwatch) restart() { *s = stopwatch{servers: s.servers} }

func (s *stopwatch) settle() {
	if !s.began.IsZero() && !s.settled {
		s.cpu = must(s.servers()) - s.cpuBefore
		s.settled = true
	}
}

func (s *stopwatch) read() cost {
	if s.began.IsZero() || s.ended.IsZero() {
		check(errors.New("the operation has timed nothing"))
	}
	s.settle()
	return cost{took: s.ended.Sub(s.began), cpu: s.cpu, client: s.client}
}

// failure is the value of the panic with which a trial ends at its first error, as a test does with t.Fatal. Returning
// each error would make the tables three times as long.
type failure struct{ error }

// catch returns the error with which run has failed.
func catch(run func()) (err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case failure:
			err = r.error
		default:
			panic(r)
		}
	}()
	run()
	return nil
}

// fail ends the trial. The error names the line that has called the caller of fail.
func fail(err error) {
	_, file, line, _ := runtime.Caller(2)
	panic(failure{fmt.Errorf("%s:%d: %w", filepath.Base(file), line, err)})
}

func check(err error) {
	if err != nil {
		fail(err)
	}
}

func must[T any](result T, err error) T {
	if err != nil {
		fail(err)
	}
	return result
}

func want[T comparable](got, expected T) {
	if got != expected {
		fail(fmt.Errorf("got %.200s, want %.200s", fmt.Sprint(got), fmt.Sprint(expected)))
	}
}

func wantText(text, part string) {
	if !strings.Contains(text, part) {
		fail(fmt.Errorf("got %.200q, want it to contain %.200q", text, part))
	}
}

// only returns the element of a list that must have exactly one.
func only[T any](list []T) T {
	if len(list) != 1 {
		fail(fmt.Errorf("got %d results, want one", len(list)))
	}
	return list[0]
}

// until waits for a condition, as long as all members run.
func (t *trial) until(reached func() bool) {
	for !reached() {
		check(t.ctx.Err())
		must(t.CPU())
		time.Sleep(2 * time.Millisecond)
	}
}
