// Report runs a command that calls go test -json, and prints the results for a person:
//
//	$ report -packages 2 go test -json -short ./mvcc ./quota
//	 50%  0:01  ok    quota
//	100%  0:09  ok    mvcc
//	PASS in 0:09: 71 tests passed, 0 failed. Skipped: 2 × "is slow".
//
// The output of a test is shown only if the test fails. If the command fails, Report repeats an excerpt of each
// failure, so that the end of a long log shows what went wrong. Report fails if the command does. With -strict, it
// also fails if a test is skipped for a reason that skips.go does not list.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"
)

func main() {
	r := newReport(os.Stdout)
	flag.IntVar(&r.packages, "packages", 1, "the number of packages, for the progress")
	flag.BoolVar(&r.verbose, "v", false, "show the output of all tests")
	flag.StringVar(&r.leftOut, "left-out", "", "the folders that the command leaves out, for the last line")
	flag.StringVar(&r.skipFile, "skipped", "", "list the skipped tests and their reasons in this file")
	flag.StringVar(&r.timeFile, "times", "", "show the slowest packages and tests, and list all in this file")
	flag.StringVar(&r.set, "strict", "", "fail if a test is skipped that this set must run: gate or full")
	flag.Parse()
	if flag.NArg() == 0 || r.set != "" && r.set != gate && r.set != full {
		fmt.Fprintln(os.Stderr, "usage: report [FLAG...] COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	started := time.Now()
	r.elapsed = func() time.Duration { return time.Since(started) }
	err := run(exec.Command(flag.Arg(0), flag.Args()[1:]...), r)
	if !r.finish(err) {
		os.Exit(1)
	}
}

// run passes each line that cmd prints to the report, and returns the error of cmd.
func run(cmd *exec.Cmd, r *report) error {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewReader(pipe)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			r.add(line)
		}
		if err != nil {
			return cmd.Wait()
		}
	}
}
