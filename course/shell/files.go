package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

func cat(ctx context.Context, c *Call) error {
	if err := c.parse(newFlags(), 0); err != nil {
		return err
	}
	return c.copyInputs(ctx, c.Args, c.Out)
}

func (c *Call) copyInputs(ctx context.Context, names []string, out io.Writer) error {
	return c.eachInput(ctx, names, func(_ string, in io.Reader) error {
		_, err := io.Copy(out, in)
		return err
	})
}

// eachPath calls use for each name, or for the working directory if there is none. It continues after errors.
func (c *Call) eachPath(names []string, use func(name, path string) error) (failures error) {
	if len(names) == 0 {
		names = []string{"."}
	}
	for _, name := range names {
		path, err := c.Path(name)
		if err == nil {
			err = use(name, path)
		}
		failures = errors.Join(failures, err)
	}
	return failures
}

func ls(_ context.Context, c *Call) error {
	flags := newFlags()
	long, human := flags.BoolP("long", "l", false, ""), flags.BoolP("human-readable", "h", false, "")
	all := flags.BoolP("all", "a", false, "")
	flags.BoolP("one", "1", false, "") // each name has a line of its own anyway
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	show := func(name string, info fs.FileInfo) {
		if *long {
			fmt.Fprintf(c.Out, "%v %9s ", info.Mode(), formatSize(info.Size(), 1, *human))
		}
		fmt.Fprintln(c.Out, name)
	}
	return c.eachPath(c.Args, func(name, path string) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if !info.IsDir() {
			show(name, info)
			return nil
		}
		if len(c.Args) > 1 {
			fmt.Fprintf(c.Out, "%s:\n", name)
		}
		entries, err := os.ReadDir(path)
		for _, entry := range entries {
			// Info fails if a member has just deleted the file.
			if info, err := entry.Info(); err == nil && (*all || !strings.HasPrefix(entry.Name(), ".")) {
				show(entry.Name(), info)
			}
		}
		return err
	})
}

// formatSize returns a number of units, or a size such as 1.5M if human is set. It rounds up.
func formatSize(bytes, unit int64, human bool) string {
	if !human {
		return strconv.FormatInt((bytes+unit-1)/unit, 10)
	}
	size, suffix := float64(bytes), ""
	for _, next := range []string{"K", "M", "G"} {
		if size >= 1024 {
			size, suffix = size/1024, next
		}
	}
	if size < 10 && suffix != "" {
		return fmt.Sprintf("%.1f%s", math.Ceil(size*10)/10, suffix)
	}
	return fmt.Sprintf("%.0f%s", math.Ceil(size), suffix)
}

// du adds up the lengths of the files, and not their blocks.
func du(_ context.Context, c *Call) error {
	flags := newFlags()
	summary, human := flags.BoolP("summarize", "s", false, ""), flags.BoolP("human-readable", "h", false, "")
	all, inBytes := flags.BoolP("all", "a", false, ""), flags.BoolP("bytes", "b", false, "")
	if err := c.parse(flags, 0); err != nil {
		return err
	}
	unit := int64(1024)
	if *inBytes {
		unit = 1
	}
	var measure func(name, file string, info fs.FileInfo, top bool) int64
	measure = func(name, file string, info fs.FileInfo, top bool) (size int64) {
		if info.IsDir() {
			entries, _ := os.ReadDir(file) // a member may delete its files at any time
			for _, entry := range entries {
				if info, err := entry.Info(); err == nil {
					size += measure(path.Join(name, entry.Name()), filepath.Join(file, entry.Name()), info, false)
				}
			}
		} else {
			size = info.Size()
		}
		if top || !*summary && (*all || info.IsDir()) {
			fmt.Fprintf(c.Out, "%s\t%s\n", formatSize(size, unit, *human), name)
		}
		return size
	}
	return c.eachPath(c.Args, func(name, path string) error {
		info, err := os.Stat(path)
		if err == nil {
			measure(name, path, info, true)
		}
		return err
	})
}

func mkdir(_ context.Context, c *Call) error {
	flags := newFlags()
	parents := flags.BoolP("parents", "p", false, "")
	if err := c.parse(flags, 1); err != nil {
		return err
	}
	return c.eachPath(c.Args, func(_, path string) error {
		if *parents {
			return os.MkdirAll(path, 0o700)
		}
		return os.Mkdir(path, 0o700)
	})
}

func rm(_ context.Context, c *Call) error {
	flags := newFlags()
	recursive, force := flags.BoolP("recursive", "r", false, ""), flags.BoolP("force", "f", false, "")
	if err := c.parse(flags, 1); err != nil {
		return err
	}
	return c.eachPath(c.Args, func(name, path string) error {
		switch info, err := os.Lstat(path); {
		case *force && errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case contains(path, c.shell.config.Dir):
			return fmt.Errorf("%s contains the working directory", name)
		case info.IsDir() && !*recursive:
			return fmt.Errorf("%s is a directory; use rm -r", name)
		}
		return os.RemoveAll(path)
	})
}

func mv(_ context.Context, c *Call) error {
	if err := c.parse(newFlags(), 2); err != nil {
		return err
	}
	return c.transfer(os.Rename)
}

func cp(ctx context.Context, c *Call) error {
	flags := newFlags()
	recursive := flags.BoolP("recursive", "r", false, "")
	if err := c.parse(flags, 2); err != nil {
		return err
	}
	return c.transfer(func(from, to string) error {
		switch info, err := os.Stat(from); {
		case err != nil:
			return err
		case !info.IsDir():
			return c.create(ctx, to, func(out io.Writer) error { return c.copyInputs(ctx, []string{from}, out) })
		case !*recursive:
			return fmt.Errorf("%s is a directory; use cp -r", from)
		case countFiles(c.shell.config.Root)+countFiles(from) > mostFiles:
			return fmt.Errorf("there is room for %d files and directories; remove some first", mostFiles)
		}
		return os.CopyFS(to, os.DirFS(from))
	})
}

// mostFiles limits cp -r, which can double the number of files with each call.
const mostFiles = 1000

// countFiles counts the files and directories in a tree. It stops when it has found more than mostFiles.
func countFiles(dir string) (n int) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(string, fs.DirEntry, error) error { // members may remove files meanwhile
		if n++; n > mostFiles {
			return fs.SkipAll
		}
		return nil
	})
	return n
}

// transfer calls do for each source of mv or cp.
func (c *Call) transfer(do func(from, to string) error) error {
	sources, last := c.Args[:len(c.Args)-1], c.Args[len(c.Args)-1]
	target, err := c.Path(last)
	if err != nil {
		return err
	}
	info, err := os.Stat(target)
	into := err == nil && info.IsDir()
	if !into && len(sources) > 1 {
		return fmt.Errorf("%s is not a directory", last)
	}
	return c.eachPath(sources, func(name, from string) error {
		to := target
		if into {
			to = filepath.Join(target, filepath.Base(from))
		}
		if contains(from, to) || contains(from, c.shell.config.Dir) {
			return fmt.Errorf("%s contains the target or the working directory", name)
		}
		return do(from, to)
	})
}

// parseSize parses a number such as 512, 4K or 1MB. As in dd, K is 1024, and KB is 1000.
func parseSize(text string) (int64, error) {
	spelled := text
	if strings.TrimRight(text, "kKMG") != text {
		spelled += "iB"
	}
	size, err := humanize.ParseBytes(spelled)
	if err != nil || size > mostInputBytes || strings.Contains(text, ",") {
		return 0, fmt.Errorf("%q is not a number up to %dM", text, mostInputBytes>>20)
	}
	return int64(size), nil
}

func dd(ctx context.Context, c *Call) error {
	operands := map[string]string{"if": "-", "of": "-", "bs": "512", "count": "", "status": ""}
	for _, arg := range c.Args {
		name, value, _ := strings.Cut(arg, "=")
		if _, known := operands[name]; !known || value == "" || name == "status" && value != "none" {
			return fmt.Errorf("unknown operand %q; in this shell, dd has if=, of=, bs=, count= and status=none", arg)
		}
		operands[name] = value
	}
	block, err := parseSize(operands["bs"])
	if err != nil || block == 0 {
		return fmt.Errorf("bs must be a size from 1 to %dM", mostInputBytes>>20)
	}
	limit := int64(math.MaxInt64)
	if operands["count"] != "" {
		count, err := parseSize(operands["count"])
		if err != nil {
			return err
		}
		if limit = count * block; limit > mostInputBytes {
			return errTooLarge
		}
	}
	return c.eachInput(ctx, []string{operands["if"]}, func(_ string, in io.Reader) error {
		return c.create(ctx, operands["of"], func(out io.Writer) error {
			n, err := io.Copy(out, io.LimitReader(in, limit))
			if err == nil && operands["status"] == "" {
				records := fmt.Sprintf("%d+%d records", n/block, min(n%block, 1))
				fmt.Fprintf(c.Err, "%s in\n%s out\n%d bytes copied\n", records, records, n)
			}
			return err
		})
	})
}
