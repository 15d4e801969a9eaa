package learn

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/statustable"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// programs maps the names of programs to their paths. It contains each program of lab.Programs that was found.
type programs map[string]string

// findPrograms searches the directory of this program, and then PATH. It returns an error if it finds neither upkeepctl
// nor etcdctl.
func findPrograms() (programs, error) {
	found := programs{}
	self, err := os.Executable()
	for _, name := range lab.Programs {
		if err == nil {
			if beside := filepath.Join(filepath.Dir(self), name); isProgram(beside) {
				found[name] = beside
				continue
			}
		}
		if path, err := exec.LookPath(name); err == nil {
			found[name] = path
		}
	}
	if found["upkeepctl"] == "" && found["etcdctl"] == "" {
		return nil, errors.New("upkeepctl was found neither next to upkeep nor in PATH; `make build` builds both programs")
	}
	return found, nil
}

func isProgram(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0
}

// Run implements lab.Cluster.
func (c *cluster) Run(ctx context.Context, line string) (printed string, err error) {
	var all bytes.Buffer
	err = c.runTo(ctx, line, &all)
	return cut(withoutLogs(all.String())), err
}

// runTo runs a command line, and writes its output to out as it arrives.
func (c *cluster) runTo(ctx context.Context, line string, out io.Writer) error {
	for _, command := range lab.Commands(line) {
		err := c.command(ctx, command, out)
		if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) && ctx.Err() == nil { // a program that exits with an error has already printed the reason
			fmt.Fprintln(out, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) command(ctx context.Context, line string, out io.Writer) error {
	words, err := lab.Words(line)
	if err != nil || len(words) == 0 {
		return err
	}
	verb, rest := words[0], words[1:]
	switch {
	case slices.Contains(lab.Programs, verb):
		return c.program(ctx, verb, rest, "", out)
	case verb == "status":
		return c.status(ctx, out)
	case lab.IsVerb(verb):
		return c.verb(ctx, words, out)
	}
	switch verb {
	case "printf":
		text, program, err := lab.Input(words)
		if err != nil {
			return err
		}
		return c.program(ctx, program[0], program[1:], text, out)
	case "every":
		pause, err := lab.ParseEvery(rest)
		if err == nil {
			c.services.every(pause, func(ctx context.Context) { _, _ = c.Run(ctx, strings.Join(rest[1:], " ")) })
		}
		return err
	case "serve":
		if len(rest) != 2 {
			return errors.New("serve needs a name and a prefix")
		}
		return c.services.serve(c.members.Members()[0].ClientURL, rest[0], rest[1])
	case "timeout", "retry":
		limit, err := lab.ParseLimit(verb, rest)
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if verb == "retry" {
			return c.retry(limited, rest[1], rest[2:], out)
		}
		if err := c.program(limited, rest[1], rest[2:], "", out); limited.Err() == nil {
			return err
		}
		return ctx.Err() // reaching the time limit is not an error
	case "wait":
		d, err := lab.ParseWait(rest)
		if err != nil {
			return err
		}
		if c.virtual {
			return c.verb(ctx, []string{"advance", rest[0]}, out)
		}
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	case "write":
		w, err := lab.ParseWrite(rest)
		if err != nil {
			return err
		}
		return c.write(ctx, w, out)
	}
	return fmt.Errorf("unknown command %q", verb)
}

// retry runs a program until it succeeds or ctx ends, and writes the output of the last run.
func (c *cluster) retry(ctx context.Context, name string, args []string, out io.Writer) error {
	for {
		var printed bytes.Buffer
		err := c.program(ctx, name, args, "", &printed)
		if err != nil {
			select {
			case <-ctx.Done():
			case <-time.After(200 * time.Millisecond):
				continue
			}
		}
		_, _ = printed.WriteTo(out) // cannot fail in memory; errors of the terminal are ignored
		return err
	}
}

// verb executes a command of package verbs.
func (c *cluster) verb(ctx context.Context, words []string, out io.Writer) error {
	command, flags, err := lab.ParseVerb(words)
	if err != nil {
		return err
	}
	if err := verbs.Supported(c.members, command); err != nil {
		return err
	}
	if len(flags) > 0 {
		c.members.AddFlags(command.Member, flags...)
	}
	said, err := c.members.Do(ctx, command)
	if err == nil {
		fmt.Fprintln(out, said)
	}
	return err
}

// status prints a table of the members that is narrow enough for the lab's part of the console.
func (c *cluster) status(ctx context.Context, out io.Writer) error {
	status, err := c.members.Status(ctx)
	if err != nil {
		return err
	}
	rows, alarms := []string{"\trole\trevision\tfile\tin use"}, ""
	for _, m := range status.Members {
		role := cmp.Or(m.Role, m.State)
		if m.Cut {
			role += ", cut"
		}
		rows = append(rows, m.Name+"\t"+role+"\t"+statustable.Figures(m))
		alarms = cmp.Or(alarms, strings.Join(m.Alarms, ", "))
	}
	if alarms != "" {
		rows = append(rows, "alarm: "+alarms)
	}
	_, err = fmt.Fprintln(out, statustable.Format(rows))
	return err
}

// program runs upkeepctl, etcdctl or etcdutl in the directory of the cluster, with the cluster's endpoints and with input
// as its standard input.
func (c *cluster) program(ctx context.Context, name string, args []string, input string, out io.Writer) error {
	path := c.programs[name]
	if path == "" && name == "upkeepctl" {
		path = c.programs["etcdctl"]
	}
	if path == "" {
		return fmt.Errorf("%s was found neither next to upkeep nor in PATH", name)
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = c.dir, strings.NewReader(input), out, out
	cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "ETCDCTL_") })
	// A compaction or defragmentation may take longer than etcdctl's default timeout.
	for flag, variable := range map[string]string{
		"--endpoints": "ETCDCTL_ENDPOINTS=" + c.endpoints(), "--command-timeout": "ETCDCTL_COMMAND_TIMEOUT=1m",
	} {
		// etcdctl refuses to run if a setting has both a flag and an environment variable.
		if !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, flag) }) {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) }
	cmd.WaitDelay = 2 * time.Second
	// On Linux, these attributes make the kernel kill the command when the thread that started it ends, and thus also
	// when this program ends. Keep the thread until the command has ended.
	cmd.SysProcAttr = child.Attributes(false)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

// mostPrinted is how many bytes of a command's output are kept.
const mostPrinted = 16 << 10

// withoutLogs replaces each JSON log line in a program's output with its message.
func withoutLogs(printed string) string {
	var out strings.Builder
	for line := range strings.Lines(printed) {
		var logged struct{ Level, Msg, Error string }
		if strings.HasPrefix(line, "{") && json.Unmarshal([]byte(line), &logged) == nil && logged.Level != "" {
			line = logged.Msg + "\n"
			if logged.Error != "" {
				line = logged.Msg + ": " + logged.Error + "\n"
			}
		}
		out.WriteString(line)
	}
	return out.String()
}

func cut(text string) string {
	if len(text) <= mostPrinted {
		return text
	}
	return fmt.Sprintf("%s\n… and %d more bytes\n", strings.ToValidUTF8(text[:mostPrinted], ""), len(text)-mostPrinted)
}

// endpoints returns the client addresses of all founding members. It excludes spare members, because a lab may never
// start them.
func (c *cluster) endpoints() string {
	var urls []string
	for _, m := range c.members.Members()[:c.founders] {
		urls = append(urls, strings.TrimPrefix(m.ClientURL, "http://"))
	}
	return strings.Join(urls, ",")
}

// write sends w.Count puts, one after another, and stops at the first that is refused.
func (c *cluster) write(ctx context.Context, w lab.Write, out io.Writer) error {
	value := bytes.Repeat([]byte("upkeep "), w.Bytes/7+1)[:w.Bytes]
	var revision int64
	done := 0
	_, err := call(c.members.Members()[0], func(conn *grpc.ClientConn) (struct{}, error) {
		for ; done < w.Count; done++ {
			key := strings.ReplaceAll(w.Key, "#", strconv.Itoa(done+1))
			put, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: value})
			if err != nil {
				return struct{}{}, err
			}
			revision = put.Header.Revision
		}
		return struct{}{}, nil
	})
	fmt.Fprintf(out, "%d puts were acknowledged", done)
	if revision > 0 {
		fmt.Fprintf(out, ", the last at revision %d", revision)
	}
	fmt.Fprintln(out)
	if err != nil {
		return fmt.Errorf("put %d was refused: %s", done+1, status.Convert(err).Message())
	}
	return nil
}
