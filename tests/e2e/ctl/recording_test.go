package ctl

import (
	"debug/buildinfo"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// rewriting reports whether the recordings must be updated. It reads the flag -rewrite of package datadriven, which
// also makes that package update its scripts.
func rewriting() bool { return flag.Lookup("rewrite").Value.String() == "true" }

// A recording contains the output of an etcd tool for each line of a script. The tool was connected to an etcd server.
// The recording is stored below testdata/etcd.
//
// The first line has the versions of the tool and the server. After it come the command lines, with the environment in
// front and the input at the end. Each is followed by its masked output: lines with | are from stdout, and lines with !
// from stderr. Unprintable text and lines without a newline are quoted:
//
//	etcdctl v3.7.5 on etcd v3.7.5
//
//	$ get a
//	| a
//	| 1
//
//	$ ETCDCTL_WRITE_OUT=bogus get a
//	! Error: …
//	exit 4
type recording struct {
	versions string
	lines    []recorded
}

type recorded struct {
	line string
	result
}

func recordingOf(t *testing.T) string {
	return filepath.Join("testdata", "etcd", strings.ReplaceAll(t.Name(), "/", "-"))
}

// recall returns the recorded output of an etcd tool for each line of a script. The test fails if the recording belongs
// to another script or to other versions.
func recall(t *testing.T, tool string, script []step) []result {
	t.Helper()
	const anew = "update the recording with: go test ./tests/e2e/ctl -rewrite"
	text, err := os.ReadFile(recordingOf(t))
	if errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("there is no recording of etcd's output for this test; %s", anew)
	}
	if err != nil {
		t.Fatal(err)
	}
	r, err := parseRecording(string(text))
	if err != nil {
		t.Fatalf("%s: %v", recordingOf(t), err)
	}
	if !testing.Short() && r.versions != versions(t, tool) {
		t.Fatalf("the recording was made with %s, but bin/peer has %s; %s", r.versions, versions(t, tool), anew)
	}
	if len(r.lines) != len(script) {
		t.Fatalf("the recording has %d lines, but the script has %d; %s", len(r.lines), len(script), anew)
	}
	results := make([]result, len(script))
	for i, st := range script {
		if r.lines[i].line != st.String() {
			t.Fatalf("the recording has the line %s, but the script has %s; %s", r.lines[i].line, st, anew)
		}
		results[i] = r.lines[i].result
	}
	return results
}

// record saves the output of an etcd tool as the recording of this test.
func record(t *testing.T, tool string, script []step, results []result) {
	t.Helper()
	r := recording{versions: versions(t, tool)}
	for i, st := range script {
		r.lines = append(r.lines, recorded{st.String(), results[i]})
	}
	path := recordingOf(t)
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err == nil {
		err = os.WriteFile(path, []byte(r.String()), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// versions returns the names of a tool and the server with their etcd versions.
func versions(t *testing.T, tool string) string {
	t.Helper()
	of := func(name string) string {
		info, err := buildinfo.ReadFile(proc.Peer(t, name))
		if err != nil {
			t.Fatal(err)
		}
		return name + " " + info.Main.Version
	}
	return of(tool) + " on " + of("etcd")
}

// String returns the step in the format of a recording.
func (st step) String() string {
	words := append(append([]string(nil), st.env...), st.args)
	if st.stdin != "" {
		words = append(words, "<<< "+strconv.Quote(st.stdin))
	}
	if st.until != "" {
		words = append(words, "until "+strconv.Quote(st.until))
	}
	line := strings.Join(words, " ")
	if !printable(line) {
		return strconv.QuoteToASCII(line)
	}
	return line
}

func (r recording) String() string {
	var b strings.Builder
	b.WriteString(r.versions + "\n")
	for _, l := range r.lines {
		fmt.Fprintf(&b, "\n$ %s\n", l.line)
		writeStream(&b, '|', l.stdout)
		writeStream(&b, '!', l.stderr)
		if l.code != 0 {
			fmt.Fprintf(&b, "exit %d\n", l.code)
		}
	}
	return b.String()
}

func writeStream(b *strings.Builder, mark byte, text string) {
	for line := range strings.Lines(text) {
		b.WriteByte(mark)
		switch plain, ended := strings.CutSuffix(line, "\n"); {
		case ended && plain == "":
			b.WriteString("\n")
		case ended && printable(plain):
			b.WriteString(" " + line)
		default:
			b.WriteString(strconv.QuoteToASCII(line) + "\n")
		}
	}
}

func printable(text string) bool {
	return utf8.ValidString(text) && strings.IndexFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) < 0
}

func parseRecording(text string) (r recording, err error) {
	r.versions, text, _ = strings.Cut(text, "\n")
	var last *recorded
	for line := range strings.Lines(text) {
		switch {
		case line == "\n":
		case strings.HasPrefix(line, "$ "):
			r.lines = append(r.lines, recorded{line: strings.TrimSuffix(line[2:], "\n")})
			last = &r.lines[len(r.lines)-1]
		case last == nil:
			return r, fmt.Errorf("%q does not follow a command line", line)
		case strings.HasPrefix(line, "exit "):
			last.code, err = strconv.Atoi(strings.TrimSpace(line[len("exit "):]))
		default:
			err = last.add(line)
		}
		if err != nil {
			return r, fmt.Errorf("%q: %w", line, err)
		}
	}
	return r, nil
}

func (l *recorded) add(line string) error {
	stream := map[byte]*string{'|': &l.stdout, '!': &l.stderr}[line[0]]
	if stream == nil {
		return errors.New("neither a command line nor output")
	}
	text := strings.TrimPrefix(line[1:], " ")
	if strings.HasPrefix(line[1:], `"`) {
		var err error
		if text, err = strconv.Unquote(strings.TrimSuffix(text, "\n")); err != nil {
			return err
		}
	}
	*stream += text
	return nil
}
