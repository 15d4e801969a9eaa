package labrun

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/internal/statustable"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// exit is the error of a program that has ended with a code other than 0.
type exit interface{ ExitCode() int }

// Run implements lab.Cluster.
func (r *Runner) Run(ctx context.Context, line string) (printed string, err error) {
	var all bytes.Buffer
	err = r.RunTo(ctx, line, &all)
	return cut(withoutLogs(all.String())), err
}

// RunTo runs a command line, and writes its output to out as it arrives.
func (r *Runner) RunTo(ctx context.Context, line string, out io.Writer) error {
	for _, command := range lab.Commands(line) {
		err := r.command(ctx, command, out)
		if err != nil && !errors.As(err, new(exit)) && ctx.Err() == nil { // a program that exits with an error has already printed the reason
			fmt.Fprintln(out, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Runner) command(ctx context.Context, line string, out io.Writer) error {
	words, err := lab.Words(line)
	if err != nil || len(words) == 0 {
		return err
	}
	verb, rest := words[0], words[1:]
	switch {
	case slices.Contains(lab.Programs, verb):
		return r.Program(ctx, verb, rest, "", out)
	case verb == "status":
		return r.status(ctx, out)
	case lab.IsVerb(verb):
		return r.verb(ctx, words, out)
	}
	switch verb {
	case "printf":
		text, program, err := lab.Input(words)
		if err != nil {
			return err
		}
		return r.Program(ctx, program[0], program[1:], text, out)
	case "every":
		pause, err := lab.ParseEvery(rest)
		if err == nil {
			r.services.every(pause, func(ctx context.Context) { _, _ = r.Run(ctx, strings.Join(rest[1:], " ")) })
		}
		return err
	case "serve":
		if len(rest) != 2 {
			return errors.New("serve needs a name and a prefix")
		}
		return r.services.serve(r.Cluster.List()[0].ClientURL, rest[0], rest[1])
	case "timeout", "retry":
		limit, err := lab.ParseLimit(verb, rest)
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if verb == "retry" {
			return r.retry(limited, rest[1], rest[2:], out)
		}
		if err := r.Program(limited, rest[1], rest[2:], "", out); limited.Err() == nil {
			return err
		}
		return ctx.Err() // reaching the time limit is not an error
	case "wait":
		d, err := lab.ParseWait(rest)
		if err != nil {
			return err
		}
		if r.Virtual {
			return r.verb(ctx, []string{"advance", rest[0]}, out)
		}
		_ = routine.Sleep(ctx, d) // ends early if ctx ends
		return ctx.Err()
	case "write":
		w, err := lab.ParseWrite(rest)
		if err != nil {
			return err
		}
		return r.write(ctx, w, out)
	}
	return fmt.Errorf("unknown command %q", verb)
}

// retry runs a program until it succeeds or ctx ends, and writes the output of the last run.
func (r *Runner) retry(ctx context.Context, name string, args []string, out io.Writer) error {
	for {
		var printed bytes.Buffer
		err := r.Program(ctx, name, args, "", &printed)
		if err != nil && routine.Sleep(ctx, 200*time.Millisecond) == nil {
			continue
		}
		_, _ = printed.WriteTo(out) // cannot fail in memory; errors of the terminal are ignored
		return err
	}
}

// verb executes a command of package verbs.
func (r *Runner) verb(ctx context.Context, words []string, out io.Writer) error {
	command, flags, err := lab.ParseVerb(words)
	if err != nil {
		return err
	}
	if err := verbs.Supported(r.Cluster, command); err != nil {
		return err
	}
	if len(flags) > 0 {
		r.Cluster.AddFlags(command.Member, flags...)
	}
	said, err := r.Cluster.Do(ctx, command)
	if err == nil {
		fmt.Fprintln(out, said)
	}
	return err
}

// status prints a table of the members that is narrow enough for the lab's part of the console.
func (r *Runner) status(ctx context.Context, out io.Writer) error {
	status, err := r.Cluster.Status(ctx)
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

// Endpoints returns the client addresses of all founding members. It excludes spare members, because a lab may never
// start them.
func (r *Runner) Endpoints() string {
	var urls []string
	members := r.Cluster.List()
	for _, m := range members[:min(r.Founders, len(members))] { // the command remove shortens the list
		urls = append(urls, strings.TrimPrefix(m.ClientURL, "http://"))
	}
	return strings.Join(urls, ",")
}

// write sends w.Count puts, one after another, and stops at the first that is refused.
func (r *Runner) write(ctx context.Context, w lab.Write, out io.Writer) error {
	value := bytes.Repeat([]byte("upkeep "), w.Bytes/7+1)[:w.Bytes]
	var revision int64
	done := 0
	_, err := call(r.Cluster.List()[0], func(conn *grpc.ClientConn) (struct{}, error) {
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
