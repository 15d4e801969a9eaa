package learn

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/internal/helptext"
	"github.com/upkeep-kv/upkeep/server/config"
)

// usageFormat is the help. %s stands for the list of flags.
const usageFormat = `Usage:

  upkeep learn                list the chapters and their labs
  upkeep learn --browser      take the whole course in a browser
  upkeep learn [flags] 2.1    do lab 2.1 on a small temporary cluster
  upkeep learn [flags] 2      do the first lab of chapter 2
  upkeep learn [flags] FILE   do a lab that you wrote (see docs/course.md)
  upkeep learn rescue         list the rescue missions
  upkeep learn rescue full    repair a cluster that is full
  upkeep learn --scenes       watch short stories about a cluster in a browser

Flags:
%s
The exit code is 0 if the lab was finished without skipping a question, else 1.
`

// options are the parsed flags of the command line.
type options struct {
	yes, check, processes bool
	scenes, browser       bool
	etcd, report, save    string
	basePort              int
	lab                   string // label or file name of a lab, or the name of a mission; "" lists the labs
	rescue                bool   // lab names a mission; if lab is "", the missions are listed
}

// Flags returns the flags of "upkeep learn" and the usage text that describes them.
func Flags() (*flag.FlagSet, string) {
	f := new(options).flags()
	return f.Set, fmt.Sprintf(usageFormat, f.List)
}

// flags returns the flags that write to o.
func (o *options) flags() *helptext.Flags {
	f := helptext.NewFlags("upkeep learn")
	f.Add("browser", &o.browser, "Serve the playground, which has the whole course, to a browser on this machine until "+
		"Ctrl-C. If its files are not installed, build them once with Go (see docs/course.md).")
	f.Add("scenes", &o.scenes, "Record the scenes, each on a cluster of its own, and serve them to a browser on this machine until Ctrl-C "+
		"(see docs/course.md).")
	f.Add("save DIR", &o.save, "With --scenes: do not serve the scenes, but write them into this directory, as HTML "+
		"files that play without a server. With --browser: build the playground into it, for any web server.")
	f.Add("yes", &o.yes, "Play the whole lab without waiting for input: run every command, and check every answer against the cluster.")
	f.Add("report FILE", &o.report, "Append a line of JSON to this file when a lab or a mission is finished: which one, when, in how many "+
		"seconds, and with how many answers.")
	f.Add("processes", &o.processes, "Run each member as a process of its own. By default, the members run in this process and in virtual "+
		"time, so that waiting takes no time.")
	f.Add("check", &o.check, "Do not run the lab. Only check its file, and report the lines with mistakes.")
	f.Add("etcd FILE", &o.etcd, "Path of an etcd binary for the members to run instead of Upkeep, to check that the lab is also true for etcd.")
	f.Add("base-port", &o.basePort, "Client port of the first member. 0 selects free ports.")
	return f
}

func parseOptions(args []string) (*options, error) {
	o := &options{}
	fs := o.flags().Set
	for len(args) > 0 { // flags may also follow the name of the lab
		if err := fs.Parse(args); errors.Is(err, flag.ErrHelp) {
			return nil, err
		} else if err != nil {
			return nil, &config.UsageError{Err: config.FlagError(err, config.FlagNames(fs))}
		}
		if args = fs.Args(); len(args) == 0 {
			break
		}
		if args[0] == "rescue" && o.lab == "" {
			o.rescue, args = true, args[1:]
			continue
		}
		if o.lab != "" {
			return nil, &config.UsageError{Err: fmt.Errorf("only one lab can run at a time, not both %s and %s", o.lab, args[0])}
		}
		o.lab, args = args[0], args[1:]
	}
	o.rescue = o.rescue || namesMission(o.lab)
	if o.basePort < 0 || o.basePort > 65000 {
		return nil, fmt.Errorf("--base-port must be 0 to 65000 (set to %d)", o.basePort)
	}
	if err := o.checkPages(fs); err != nil {
		return nil, &config.UsageError{Err: err}
	}
	return o, nil
}

// namesMission reports whether an argument is the name of a mission, and not that of a file with the user's own lab.
func namesMission(name string) bool {
	info, err := os.Stat(name)
	return slices.Contains(labs.Missions(), name) && (err != nil || info.IsDir())
}

// checkPages returns an error if the command line mixes labs with the scenes or the playground.
func (o *options) checkPages(fs *flag.FlagSet) (err error) {
	pages := ""
	switch {
	case o.scenes && o.browser:
		return errors.New("--browser includes the scenes, so leave out --scenes")
	case o.scenes:
		pages = "--scenes"
	case o.browser:
		pages = "--browser"
	}
	if pages != "" && (o.lab != "" || o.rescue) {
		return fmt.Errorf("%s shows all of its lessons, and cannot be combined with a lab or a mission", pages)
	}
	fs.Visit(func(f *flag.Flag) {
		switch {
		case f.Name == "save" && pages == "":
			err = errors.New("--save needs --scenes or --browser")
		case f.Name == "save" && o.save == "":
			err = errors.New("--save needs the name of a directory")
		case f.Name != "save" && f.Name != "scenes" && f.Name != "browser" && pages != "":
			err = fmt.Errorf("--%s is for labs, and cannot be combined with %s", f.Name, pages)
		}
	})
	return err
}
