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
	// crash matches the first line of a panic or a fatal error. solutionLine matches a position in the student's file,
	// as in the stack trace of a panic.
	crash        = regexp.MustCompile(`(?m)^(panic|fatal error): .*$`)
	solutionLine = regexp.MustCompile(`solution\.go:\d+`)
	// scriptStart matches the position of a command in a datadriven script.
	scriptStart = regexp.MustCompile(`^\s*(testdata/\S+):(\d+):`)
)

// firstMessage returns the lines of the first message in the output of a failed test. If the test has panicked, it
// returns only the reason for the panic.
func firstMessage(out string) []string {
	if reason := crash.FindString(out); reason != "" {
		reason, _, _ = strings.Cut(reason, " [recovered")
		if line := solutionLine.FindString(out); line != "" {
			reason += " (" + line + ")"
		}
		return []string{reason}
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
