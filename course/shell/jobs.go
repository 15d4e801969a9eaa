package shell

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// KeepJobs lets background jobs outlive their scripts, as at the prompt of bash. They continue to write to the Out of
// their scripts until stop is called. Call KeepJobs before the first script, and then run one script at a time.
func (s *Shell) KeepJobs() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	s.jobs = ctx
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if cancel(); s.mu.state != nil {
			s.mu.state.WaitBackground()
		}
	}
}

func startsJob(file *syntax.File) bool {
	for node := range syntax.Preorder(file) {
		if statement, ok := node.(*syntax.Stmt); ok && statement.Background {
			return true
		}
	}
	return false
}

var runningJob = regexp.MustCompile(`(?m)^\[(\d+)\]. +Running`)

// announceJobs says how to end each new job.
func announceJobs(ctx context.Context, runner *interp.Runner, out io.Writer) {
	var list strings.Builder
	if interp.StdIO(nil, &list, out)(runner) != nil || runner.Run(ctx, statementOf("jobs", "-n")) != nil {
		return // the script was interrupted
	}
	for _, job := range runningJob.FindAllStringSubmatch(list.String(), -1) {
		fmt.Fprintf(out, "Job %s runs in the background. Type kill %%%[1]s to end it.\n", job[1])
	}
}

// ControlsJobs reports whether a command is about background jobs. Clusters have the commands kill and wait, too.
func ControlsJobs(words []string) bool {
	name, last := words[0], words[len(words)-1]
	return name == "jobs" || name == "wait" && len(words) == 1 ||
		(name == "wait" || name == "kill") && job.MatchString(last)
}

// job matches an argument of kill or wait that names a background job: %1, or the value of $!.
var job = regexp.MustCompile(`^(%.*|g\d+)$`)
