package shell

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// eachLine calls use as soon as a line has arrived, so that tools can follow a watch. It removes the line break.
func eachLine(in io.Reader, use func(line string) error) error {
	for reader := bufio.NewReader(in); ; {
		line, err := reader.ReadString('\n')
		if err == nil || err == io.EOF && line != "" {
			err = use(strings.TrimSuffix(line, "\n"))
		}
		if err == io.EOF { // use can return it, too
			return nil
		} else if err != nil {
			return err
		}
	}
}

func base64Tool(ctx context.Context, c *Call) error {
	flags := newFlags()
	decode, width := flags.BoolP("decode", "d", false, ""), flags.Uint16P("wrap", "w", 76, "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	text, err := c.readAll(ctx, c.Args)
	if err != nil {
		return err
	}
	var result []byte
	switch {
	case *decode:
		// Several values may follow each other, each with its own padding.
		text = strings.Join(strings.Fields(text), "")
		for group := range slices.Chunk([]byte(text), 4) {
			if result, err = base64.StdEncoding.AppendDecode(result, group); err != nil {
				return fmt.Errorf("the input is not base64 at %q", group)
			}
		}
	case *width == 0:
		result = base64.StdEncoding.AppendEncode(nil, []byte(text))
	default:
		for line := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, []byte(text)), int(*width)) {
			result = append(append(result, line...), '\n')
		}
	}
	_, err = c.Out.Write(result)
	return err
}

var shortCount = regexp.MustCompile(`^-\d+$`)

func headOrTail(ctx context.Context, c *Call) error {
	if len(c.Args) > 0 && shortCount.MatchString(c.Args[0]) {
		c.Args = append([]string{"-n", c.Args[0][1:]}, c.Args[1:]...)
	}
	flags := newFlags()
	lines, bytes := flags.StringP("lines", "n", "10", ""), flags.StringP("bytes", "c", "", "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	count, err := parseSize(cmp.Or(*bytes, *lines))
	if err != nil {
		return err
	}
	if len(c.Args) > 1 {
		return errors.New("name only one file")
	}
	if c.Name == "tail" {
		text, err := c.readAll(ctx, c.Args)
		if *bytes != "" {
			text = text[max(0, len(text)-int(count)):]
		} else {
			all := slices.Collect(strings.Lines(text))
			text = strings.Join(all[max(0, len(all)-int(count)):], "")
		}
		if err == nil {
			_, err = io.WriteString(c.Out, text)
		}
		return err
	}
	return c.eachInput(ctx, c.Args, func(_ string, in io.Reader) (err error) {
		if *bytes != "" {
			_, err = io.Copy(c.Out, io.LimitReader(in, count))
			return err
		}
		for reader := bufio.NewReader(in); count > 0 && err == nil; count-- {
			var line string
			if line, err = reader.ReadString('\n'); err == io.EOF {
				count = 0
			} else if err != nil {
				return err
			}
			_, err = io.WriteString(c.Out, line)
		}
		return err
	})
}

func wc(ctx context.Context, c *Call) error {
	flags := newFlags()
	wanted := []*bool{
		flags.BoolP("lines", "l", false, ""), flags.BoolP("words", "w", false, ""), flags.BoolP("bytes", "c", false, ""),
	}
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	return c.eachInput(ctx, c.Args, func(name string, in io.Reader) error {
		content, err := io.ReadAll(in)
		if err != nil {
			return err
		}
		var columns []any
		text := string(content)
		for i, count := range []int{strings.Count(text, "\n"), len(strings.Fields(text)), len(text)} {
			if *wanted[i] || flags.NFlag() == 0 {
				columns = append(columns, count)
			}
		}
		if name != "-" {
			columns = append(columns, name)
		}
		_, err = fmt.Fprintln(c.Out, columns...)
		return err
	})
}

func cut(ctx context.Context, c *Call) error {
	flags := newFlags()
	delimiter, fields := flags.StringP("delimiter", "d", "\t", ""), flags.IntSliceP("fields", "f", nil, "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	if len(*fields) == 0 || slices.Min(*fields) < 1 || len(*delimiter) != 1 {
		return errors.New("name one character and the numbers of the fields, as in: cut -d, -f1,3")
	}
	return c.eachInput(ctx, c.Args, func(_ string, in io.Reader) error {
		return eachLine(in, func(line string) error {
			var kept []string
			for i, field := range strings.Split(line, *delimiter) {
				if slices.Contains(*fields, i+1) || field == line {
					kept = append(kept, field)
				}
			}
			_, err := fmt.Fprintln(c.Out, strings.Join(kept, *delimiter))
			return err
		})
	})
}

func tr(ctx context.Context, c *Call) error {
	flags := newFlags()
	deletes := flags.BoolP("delete", "d", false, "")
	if err := c.parse(flags, 1); err != nil {
		return err
	}
	from, to := characters(c.Args[0]), characters(c.Args[len(c.Args)-1])
	if *deletes != (len(c.Args) == 1) || len(c.Args) > 2 || from == nil || to == nil {
		return errors.New(`use tr FROM TO or tr -d SET, with characters, ranges such as a-z, \n, \r, \t and \0`)
	}
	text, err := c.readAll(ctx, nil)
	if err != nil {
		return err
	}
	result := make([]byte, 0, len(text))
	for _, b := range []byte(text) {
		if at := slices.Index(from, b); at < 0 {
			result = append(result, b)
		} else if !*deletes {
			result = append(result, to[min(at, len(to)-1)])
		}
	}
	_, err = c.Out.Write(result)
	return err
}

var unsupportedSet = regexp.MustCompile(`\[[:=]|\*\d*\]|\\[^nrt0\\]|\\0\d`)

// characters returns the bytes in a set of tr, or nil if the set is invalid.
func characters(set string) (all []byte) {
	if unsupportedSet.MatchString(set) {
		return nil
	}
	set = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\t`, "\t", `\0`, "\x00", `\\`, `\`).Replace(set)
	for i := 0; i < len(set); i++ {
		first := set[i]
		if i+2 < len(set) && set[i+1] == '-' {
			i += 2
		}
		for b := int(first); b <= int(set[i]); b++ {
			all = append(all, byte(b))
		}
	}
	return all
}

func seq(_ context.Context, c *Call) error {
	var numbers []int64
	for _, arg := range c.Args {
		n, err := strconv.ParseInt(arg, 10, 60)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", arg)
		}
		numbers = append(numbers, n)
	}
	for len(numbers) == 1 || len(numbers) == 2 { // the first number and the step are 1 by default
		numbers = slices.Insert(numbers, len(numbers)-1, 1)
	}
	if len(numbers) != 3 || numbers[1] == 0 || (numbers[2]-numbers[0])/numbers[1] >= mostCommands {
		return fmt.Errorf("use seq [FIRST [STEP]] LAST, for at most %d numbers", mostCommands)
	}
	var result []byte
	for n, step, last := numbers[0], numbers[1], numbers[2]; step > 0 && n <= last || step < 0 && n >= last; n += step {
		result = fmt.Appendln(result, n)
	}
	_, err := c.Out.Write(result)
	return err
}
