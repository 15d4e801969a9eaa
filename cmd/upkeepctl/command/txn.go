package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func newTxn(a *app) *cobra.Command {
	var interactive bool
	cmd := &cobra.Command{
		Use:   "txn [options]",
		Short: "Runs the requests on standard input as one transaction",
		Long: `Reads a transaction from standard input and runs it. The transaction has three
parts: conditions, the requests to run if all conditions are true, and the
requests to run otherwise. Each part ends with an empty line.

  mod("key1") > "0"

  put key1 "overwritten"

  put key1 "created"
  put key2 "some extra key"

A condition compares create, mod, ver (version), val (value) or lease of a key
with a quoted value, by =, !=, < or >.

Each condition and each request has one line. Write a value with several lines
in double quotes, with \n for each line break: put key1 "first\nsecond"`,
	}
	cmd.Flags().BoolVarP(&interactive, "interactive", "i", false, "prompt for the parts of the transaction")
	cmd.Args = between(0, 0, "txn command does not accept argument")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		prompts := io.Discard
		if interactive {
			prompts = a.out
		}
		request, err := readTxn(cmd.Context(), a, prompts)
		if err != nil {
			return err
		}
		return a.call(cmd, func(ctx context.Context, client *clientv3.Client) (any, error) {
			return client.Txn(ctx).If(request.compares...).Then(request.success...).Else(request.failure...).Commit()
		})
	}
	return cmd
}

type txnRequest struct {
	compares         []clientv3.Cmp
	success, failure []clientv3.Op
}

func readTxn(ctx context.Context, a *app, prompts io.Writer) (*txnRequest, error) {
	request := &txnRequest{}
	open := "" // the first line with a quote that is not closed
	// explain replaces the error for a line if it was probably meant to be a part of the value that begins in an earlier one.
	explain := func(err error) error {
		if open == "" {
			return err
		}
		code, _ := statusOf(err)
		return fail(code, fmt.Errorf("the quote is not closed in the line %s; write a value with several lines in double quotes, "+
			`with \n for each line break: "first\nsecond"`, open))
	}
	part := func(name, prompt string, add func(line string) error) error {
		fmt.Fprintln(prompts, prompt)
		for {
			line, err := a.readLine()
			if err != nil {
				return explain(fail(exitBadInput, fmt.Errorf("%w: the input ends before the %s are complete; put an empty line after each of the three parts, "+
					"conditions, success requests and failure requests", err, name)))
			}
			if line = strings.TrimSpace(line); line == "" {
				return nil
			}
			if open == "" && hasOpenQuote(line) {
				open = line
			}
			if err := add(line); err != nil {
				return explain(err)
			}
		}
	}
	operations := func(to *[]clientv3.Op) func(string) error {
		return func(line string) error {
			op, err := parseOperation(ctx, line, a.err)
			*to = append(*to, op)
			return err
		}
	}
	err := part("conditions", "compares:", func(line string) error {
		compare, err := parseCompare(line)
		if err != nil {
			return fail(exitBadInput, err)
		}
		request.compares = append(request.compares, compare)
		return nil
	})
	if err == nil {
		err = part("success requests", "success requests (get, put, del):", operations(&request.success))
	}
	if err == nil {
		err = part("failure requests", "failure requests (get, put, del):", operations(&request.failure))
	}
	return request, err
}

// parseCompare parses a condition, such as mod("key") > "0".
func parseCompare(line string) (clientv3.Cmp, error) {
	target, rest, found := strings.Cut(line, "(")
	if !found {
		return clientv3.Cmp{}, fmt.Errorf("malformed comparison: %s", line)
	}
	var key, operator, value string
	unread := strings.NewReader(rest)
	if _, err := fmt.Fscanf(unread, "%q) %s %q", &key, &operator, &value); err != nil {
		return clientv3.Cmp{}, fmt.Errorf("malformed comparison: %s; got %s(%q) %s %q", line, target, key, operator, value)
	}
	if unread.Len() > 0 {
		return clientv3.Cmp{}, fmt.Errorf("malformed comparison: %s (text after the value; write one per line)", line)
	}
	switch operator {
	case "=", "!=", "<", ">":
	default:
		return clientv3.Cmp{}, fmt.Errorf("malformed comparison: %s (unknown operator %s)", line, operator)
	}
	var compared clientv3.Cmp
	base := 10
	switch target {
	case "ver", "version":
		compared = clientv3.Version(key)
	case "c", "create":
		compared = clientv3.CreateRevision(key)
	case "m", "mod":
		compared = clientv3.ModRevision(key)
	case "lease":
		compared, base = clientv3.LeaseValue(key), 16 // lease IDs are always hexadecimal
	case "val", "value":
		return clientv3.Compare(clientv3.Value(key), operator, value), nil
	default:
		return clientv3.Cmp{}, fmt.Errorf("malformed comparison: %s (unknown target %s)", line, target)
	}
	number, err := strconv.ParseInt(value, base, 64)
	if err != nil {
		return clientv3.Cmp{}, fmt.Errorf("invalid txn compare request: %s", line)
	}
	return clientv3.Compare(compared, operator, number), nil
}

var errNotRun = errors.New("asked for help instead")

// parseOperation parses a put, get or del line, including the flags of these commands.
func parseOperation(ctx context.Context, line string, errOut io.Writer) (op clientv3.Op, err error) {
	words := splitWords(line)
	if len(words) < 2 {
		return op, fail(exitBadInput, fmt.Errorf("invalid txn compare request: %s", line))
	}
	// The root command has no name, so that usage texts do not mention upkeepctl.
	root := &cobra.Command{SilenceErrors: true, SilenceUsage: true}
	root.SetOut(errOut)
	root.SetErr(errOut)
	root.SetArgs(words)
	parsed := errNotRun
	var (
		put putFlags
		get getFlags
		del delFlags
	)
	add := func(cmd *cobra.Command, parse func(args []string) (clientv3.Op, error)) {
		cmd.Run = func(_ *cobra.Command, args []string) { op, parsed = parse(args) }
		root.AddCommand(cmd)
	}
	add(putCommand(&put), func(args []string) (clientv3.Op, error) {
		key, value, opts, err := put.operation(args, nil)
		return clientv3.OpPut(key, value, opts...), err
	})
	add(getCommand(&get), func(args []string) (clientv3.Op, error) {
		key, opts, err := get.operation(args)
		return clientv3.OpGet(key, opts...), err
	})
	add(delCommand(&del), func(args []string) (clientv3.Op, error) {
		key, opts, err := del.operation(ctx, args, errOut)
		return clientv3.OpDelete(key, opts...), err
	})
	called, err := root.ExecuteC()
	switch code, _ := statusOf(err); {
	case code == exitBadArgs:
		return op, err
	case err != nil && called != root: // for example, an unknown flag
		return op, fail(exitBadInput, fmt.Errorf("invalid txn request: %s: %w", line, err))
	case err != nil || errors.Is(parsed, errNotRun):
		return op, fail(exitBadInput, fmt.Errorf("invalid txn request: %s", line))
	}
	return op, parsed
}
