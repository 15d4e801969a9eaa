package scenario

import (
	"cmp"
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/audit"
)

const (
	// Long limits the wait for something that is certain to happen.
	Long = 4 * time.Minute
	// Moment limits the wait for something that is not expected to happen.
	Moment = 500 * time.Millisecond

	// pause is the time between two attempts of a line with the option eventually.
	pause = 50 * time.Millisecond
	// virtualPatience limits these attempts in virtual time, on which the load of the machine has no effect.
	virtualPatience = 30 * time.Second
)

// Session is a cluster on which a script is being played.
type Session struct {
	stage        Stage
	ctx          context.Context // ends with the session
	cancel       context.CancelFunc
	dir          string
	cluster      *localcluster.Cluster
	audit        audit.Audit
	releasePorts func()
	logs         proc.Buffer
	background   sync.WaitGroup

	// The keys of these maps are the names in the script. Lines in the background do not use the maps.
	jobs  map[string]*job
	calls map[string]*openCall

	mu struct {
		sync.Mutex
		variables map[string]string
		// endpoints are those from the last command "client".
		endpoints []string
	}
}

// job is a line that runs in the background.
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	// output and err are valid once done is closed.
	output string
	err    error
}

func newSession(ctx context.Context, stage Stage) *Session {
	s := &Session{stage: stage, releasePorts: func() {}, jobs: map[string]*job{}, calls: map[string]*openCall{}}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.mu.variables = map[string]string{}
	return s
}

// Close ends all calls and members, checks the files of virtual members, and deletes the data.
func (s *Session) Close() (err error) {
	s.cancel()
	s.background.Wait()
	if s.cluster != nil {
		err = s.closeCluster()
	}
	s.releasePorts()
	return errors.Join(err, os.RemoveAll(s.dir))
}

func (s *Session) lastLogs() string {
	lines := strings.Split(s.logs.String(), "\n")
	return strings.Join(lines[max(0, len(lines)-40):], "\n")
}

// Do plays a step, and returns its output. A failure of the line is an output, too. The error is for a mistake in the
// script.
func (s *Session) Do(step Step) (output string, err error) {
	switch {
	case s.stage.skips(step):
		return OK, nil
	case step.value("background") != "":
		s.startJob(step)
		return OK, nil
	}
	start := time.Now()
	for paused := time.Duration(0); ; paused += pause {
		output, err = s.run(s.ctx, step, func() {})
		if err != nil || !step.has("eventually") || step.accepts(s.stage.program(), output) {
			return output, err
		}
		if time.Since(start) > Long || s.stage.virtual() && paused >= virtualPatience {
			return output, nil
		}
		if _, err := s.Command("advance " + pause.String()); err != nil {
			return "", err
		}
	}
}

func (s *Session) startJob(step Step) {
	ctx, cancel := context.WithCancel(s.ctx)
	j := &job{cancel: cancel, done: make(chan struct{})}
	s.jobs[step.value("background")] = j
	begun := make(chan struct{})
	begin := sync.OnceFunc(func() { close(begun) })
	s.background.Go(func() {
		defer close(j.done)
		defer begin()
		j.output, j.err = s.run(ctx, step, begin)
	})
	if step.value("times") != "" {
		<-begun
	}
}

// run executes the line of a step as often as its option times says, and returns the last output. It calls progress
// after each success.
func (s *Session) run(ctx context.Context, step Step, progress func()) (output string, err error) {
	times, err := strconv.Atoi(cmp.Or(step.value("times"), "1"))
	if err != nil {
		return "", invalid("times: %v", err)
	}
	line, filters, _ := strings.Cut(step.text(), " | ")
	for i := range times {
		words, err := s.expand(split(line), i)
		if err != nil {
			return "", err
		}
		output, err = s.execute(ctx, step, words)
		if errors.Is(err, ErrInvalid) {
			return "", err
		} else if err != nil {
			return Describe(err), nil
		}
		progress()
	}
	return filter(strings.TrimSpace(output), filters)
}

func (s *Session) execute(ctx context.Context, step Step, words []string) (string, error) {
	if len(words) == 0 {
		return "", invalid("the line is empty")
	}
	switch words[0] {
	case "etcdctl", "etcdutl":
		return s.runProgram(ctx, step, words[0], words[1:])
	case "probe":
		output, err := s.probe(ctx, step, words[1:])
		return cmp.Or(strings.TrimSpace(output), OK), err
	}
	return s.command(ctx, words)
}

// filter passes an output through a pipeline of grep and sort.
func filter(output, pipeline string) (string, error) {
	lines := strings.Split(output, "\n")
	for part := range strings.SplitSeq(pipeline, " | ") {
		switch words := split(part); {
		case len(words) == 0:
		case len(words) == 1 && words[0] == "sort":
			slices.Sort(lines)
		case len(words) == 2 && words[0] == "grep":
			pattern, err := regexp.Compile(words[1])
			if err != nil {
				return "", invalid("grep: %v", err)
			}
			lines = slices.DeleteFunc(lines, func(line string) bool { return !pattern.MatchString(line) })
		default:
			return "", invalid("only `grep PATTERN` and `sort` can follow a |")
		}
	}
	return cmp.Or(strings.Join(lines, "\n"), nothing), nil
}
