package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

var (
	// messageStart matches the position that the testing package puts before a message.
	messageStart = regexp.MustCompile(`^\s+([a-z0-9_]+\.go):\d+: ?(.*)$`)
	// resultLine matches the lines in which the testing package reports which tests run, pass and fail.
	resultLine = regexp.MustCompile(`^\s*(=== |--- |FAIL|PASS|ok |exit status)`)
	// crash matches the first line of a panic or a fatal error. ownFrame matches a call of one of this module's
	// functions in its stack trace, with the name of the file and the line.
	crash    = regexp.MustCompile(`(?m)^(panic|fatal error): .*$`)
	ownFrame = regexp.MustCompile(`(?m)^github\.com/upkeep-kv/upkeep/.*\n\t.*/([^/]+\.go:\d+)`)
	// scriptStart matches the position of a command in a datadriven script.
	scriptStart = regexp.MustCompile(`^\s*(testdata/\S+):(\d+):`)
)

// firstMessage returns the lines of the first message in the output of a failed test. If the test has panicked, it
// returns only the reason and the place of the panic.
func firstMessage(out string) []string {
	if reason := crash.FindString(out); reason != "" {
		reason, _, _ = strings.Cut(reason, " [recovered")
		return []string{reason + placeOfPanic(out)}
	}
	var lines []string
	for line := range strings.Lines(out) {
		line = strings.TrimRight(line, "\n ")
		start := messageStart.FindStringSubmatch(line)
		if len(lines) > 0 && (start != nil || resultLine.MatchString(line)) {
			break
		}
		if start != nil && start[1] != "logger.go" {
			lines = append(lines, start[2])
		} else if len(lines) > 0 {
			lines = append(lines, line)
		}
	}
	if len(lines) == 0 {
		return []string{"The test failed without a message."}
	}
	return append(lines[:1], dedent(lines[1:])...)
}

// placeOfPanic returns the line of the student's file that has led to a panic. If a wrong result makes a caller panic,
// it returns the line of this caller. The result is "" or in parentheses.
func placeOfPanic(out string) string {
	_, trace, _ := strings.Cut(out[crash.FindStringIndex(out)[0]:], "\ngoroutine ")
	trace, _, _ = strings.Cut(trace, "\n\n")
	if last := strings.LastIndex(trace, "\npanic("); last >= 0 { // the frames above it have only passed the panic on
		trace = trace[last:]
	}
	frames := ownFrame.FindAllStringSubmatch(trace, -1)
	for _, frame := range frames {
		if place := strings.TrimPrefix(frame[1], "exercise_"); strings.HasPrefix(place, "solution.go:") {
			return " (" + place + ")"
		}
	}
	if len(frames) == 0 {
		return ""
	}
	return " (" + frames[0][1] + ", outside of your solution; check the results that it gets from you)"
}

// dedent removes the indentation that all lines have in common.
func dedent(lines []string) []string {
	width := 1 << 10
	for _, line := range lines {
		if text := strings.TrimLeft(line, " "); text != "" {
			width = min(width, len(line)-len(text))
		}
	}
	out := make([]string, len(lines))
	for i, line := range lines {
		out[i] = line[min(width, len(line)):]
	}
	return out
}

// explain removes empty lines. It replaces the position of a failed command, such as testdata/lifecycle:12, by the
// command itself and the last comment above it.
func explain(lines []string, dir string) (kept []string) {
	for _, line := range lines {
		if at := scriptStart.FindStringSubmatch(line); at != nil {
			kept = append(kept, commandAt(filepath.Join(dir, at[1]), at[2])...)
		} else if strings.TrimSpace(line) != "" {
			kept = append(kept, line)
		}
	}
	return kept
}

// commandAt returns a line of a script, with the last comment above it.
func commandAt(script, number string) []string {
	text, err := os.ReadFile(script)
	n, _ := strconv.Atoi(number)
	lines := strings.Split(string(text), "\n")
	if err != nil || n < 1 || n > len(lines) {
		return []string{script + ":" + number}
	}
	var comment []string
	for i, line := range lines[:n-1] {
		if !strings.HasPrefix(line, "#") {
			continue
		}
		if i > 0 && !strings.HasPrefix(lines[i-1], "#") {
			comment = nil
		}
		comment = append(comment, strings.TrimPrefix(line, "# "))
	}
	return append(comment, "> "+lines[n-1])
}
