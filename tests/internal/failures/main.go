// Failures runs a command that calls go test, and passes its output on. If the command fails, Failures repeats the
// failing tests and their last lines, so that the end of a long log shows what went wrong:
//
//	failures make --keep-going test-virtual test-real
package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: failures COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	var output bytes.Buffer
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Stdout = io.MultiWriter(os.Stdout, &output)
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		fmt.Printf("\n======== Failures (%s: %v)\n%s", os.Args[1], err, summary(output.String()))
		os.Exit(1)
	}
}

// The summary has up to shownLines from the start and from the end of each failure, of up to shownBytes each. The start
// usually has the cause, and the end the logs of the servers.
const shownLines, shownBytes = 8, 300

var (
	// failureStart matches the first line of a failed test, a crash, a data race, or the errors of the compiler.
	failureStart = regexp.MustCompile(`^(\s*--- FAIL: |panic: |fatal error: |WARNING: DATA RACE|# \S+)`)
	packageEnd   = regexp.MustCompile(`^(ok  |FAIL|\?   )\t`)
)

// summary returns an excerpt of each failure in the output of go test, followed by a list of all of them.
func summary(output string) string {
	var excerpts, list strings.Builder
	var lines []string // since the start of the current failure or package
	failing := false
	end := func() {
		if failing {
			excerpts.WriteString(excerpt(lines))
		}
		lines, failing = nil, false
	}
	for line := range strings.SplitSeq(strings.TrimSpace(output), "\n") {
		if len(line) > shownBytes {
			line = strings.ToValidUTF8(line[:shownBytes], "") + "…"
		}
		switch {
		case failureStart.MatchString(line):
			end()
			lines, failing = []string{line}, true
			list.WriteString(line + "\n")
		case packageEnd.MatchString(line):
			if strings.HasPrefix(line, "FAIL") {
				failing = true // the program may have ended without naming a test
				list.WriteString(line + "\n")
			}
			end()
		case line != "FAIL":
			lines = append(lines, line)
		}
	}
	failing = failing || list.Len() == 0
	end()
	return excerpts.String() + list.String()
}

func excerpt(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	if omitted := len(lines) - 2*shownLines; omitted > 1 {
		return fmt.Sprintf("%s\n    (%d more lines)\n%s\n\n",
			strings.Join(lines[:shownLines], "\n"), omitted, strings.Join(lines[shownLines+omitted:], "\n"))
	}
	return strings.Join(lines, "\n") + "\n\n"
}
