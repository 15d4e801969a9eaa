package shell

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/itchyny/gojq"
)

// filter is a program of jq, with the options for its output.
type filter struct {
	code                 *gojq.Code
	values               []any // of the variables from --arg
	raw, joined, compact bool
	last                 any // the last result
}

func jq(ctx context.Context, c *Call) error {
	var f filter
	var names []string
	for at := slices.Index(c.Args, "--arg"); at >= 0 && at+2 < len(c.Args); at = slices.Index(c.Args, "--arg") {
		names, f.values = append(names, "$"+c.Args[at+1]), append(f.values, c.Args[at+2])
		c.Args = slices.Concat(c.Args[:at], c.Args[at+3:])
	}
	flags := newFlags()
	flags.BoolVarP(&f.raw, "raw-output", "r", false, "")
	flags.BoolVarP(&f.joined, "join-output", "j", false, "")
	flags.BoolVarP(&f.compact, "compact-output", "c", false, "")
	flags.BoolP("sort-keys", "S", false, "") // gojq always sorts them
	noInput, judge := flags.BoolP("null-input", "n", false, ""), flags.BoolP("exit-status", "e", false, "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	if len(c.Args) == 0 {
		c.Args = []string{"."}
	}
	query, err := gojq.Parse(c.Args[0])
	if err != nil {
		return err
	}
	f.code, err = gojq.Compile(query, gojq.WithVariables(names), gojq.WithEnvironLoader(func() []string { return c.Env }))
	if err != nil {
		return err
	}
	if *noInput {
		err = f.apply(ctx, nil, c.Out)
	} else {
		err = c.eachInput(ctx, c.Args[1:], func(_ string, in io.Reader) error { return f.applyToAll(ctx, in, c.Out) })
	}
	if err == nil && *judge && (f.last == nil || f.last == false) {
		return Status(1)
	}
	return err
}

func (f *filter) applyToAll(ctx context.Context, in io.Reader, out io.Writer) error {
	decoder := json.NewDecoder(in)
	decoder.UseNumber() // IDs have 64 bits
	for {
		var value any
		if err := decoder.Decode(&value); err == io.EOF {
			return nil
		} else if err != nil {
			return fmt.Errorf("the input is not JSON: %w", err)
		}
		if err := f.apply(ctx, value, out); err != nil {
			return err
		}
	}
}

func (f *filter) apply(ctx context.Context, value any, out io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	results := f.code.RunWithContext(&countdown{ctx, cancel, mostInstructions}, value, f.values...)
	for result, ok := results.Next(); ok; result, ok = results.Next() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err, failed := result.(error); failed {
			return errors.New(err.Error()) // without its method ExitCode, so that it is printed
		}
		f.last = result
		var text bytes.Buffer
		encoded, _ := gojq.Marshal(result) // never fails
		if plain, isString := result.(string); isString && (f.raw || f.joined) {
			text.WriteString(plain)
		} else if f.compact || json.Indent(&text, encoded, "", "  ") != nil {
			text.Write(encoded)
		}
		if !f.joined {
			text.WriteByte('\n')
		}
		if _, err := text.WriteTo(out); err != nil {
			return err
		}
	}
	return nil
}

const mostInstructions = 1_000_000 // for one input of jq

// countdown ends a filter that runs too long. gojq calls Done before each instruction. A timeout would not do, because
// the clock of a tab stands still while it computes.
type countdown struct {
	context.Context
	cancel context.CancelCauseFunc
	left   int
}

func (c *countdown) Done() <-chan struct{} {
	if c.left--; c.left == 0 {
		c.cancel(fmt.Errorf("stopped after %d steps; use a simpler filter", mostInstructions))
	}
	return c.Context.Done()
}
