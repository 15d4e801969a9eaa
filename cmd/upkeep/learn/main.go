package learn

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/grpclog"

	"github.com/upkeep-kv/upkeep/cmd/playground/lessons"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labs"
	"github.com/upkeep-kv/upkeep/internal/textfile"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Main runs "upkeep learn" with the arguments after it, and returns the exit code.
func Main(args []string) int {
	if address := os.Getenv(memberAddress); address != "" && len(args) > 0 && args[0] == memberCommand {
		code, err := member(address, args[1:], os.Stdout)
		if err != nil {
			fmt.Fprintln(os.Stderr, "member:", err)
		}
		return code
	}
	o, err := parseOptions(args)
	if errors.Is(err, flag.ErrHelp) {
		_, usage := Flags()
		fmt.Print(usage)
		return 0
	}
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)) // labs and scenes cut connections all the time
	code := 0
	switch {
	case err != nil:
	case o.scenes:
		code, err = o.showScenes()
	case o.browser:
		code, err = o.showPlayground()
	case o.lab == "" && o.rescue:
		err = listMissions(os.Stdout)
	case o.lab == "":
		list(os.Stdout)
	default:
		code, err = o.learn()
	}
	if err != nil {
		for line := range strings.Lines(err.Error()) {
			fmt.Fprintf(os.Stderr, "upkeep learn: %s\n", strings.TrimRight(line, "\n"))
		}
		return config.ExitCode(err)
	}
	return code
}

// open parses the lab or the mission of the command line.
func (o *options) open() (l *lab.Lab, number int, err error) {
	if !o.rescue {
		return open(o.lab)
	}
	text, err := labs.Mission(o.lab)
	if err != nil {
		return nil, 0, err
	}
	l, err = lab.Parse(o.lab+".md", text)
	return l, 0, err
}

var placeInCourse = regexp.MustCompile(`^\d+(\.\d+)?$`)

// open parses the lab with the given label or file name. number is 0 for a file.
func open(name string) (l *lab.Lab, number int, err error) {
	var text string
	if number = slices.Index(lessons.Labels(), name) + 1; number > 0 {
		name, text, err = labs.Text(number)
	} else if _, missing := os.Stat(name); missing != nil && placeInCourse.MatchString(name) {
		err = fmt.Errorf("there is no lab or chapter %s; `upkeep learn` lists them", name)
	} else {
		var content []byte
		if content, err = textfile.Read(name, textfile.Settings); errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%w\n`upkeep learn` lists the labs and the missions", err)
		}
		text = string(content)
	}
	if err != nil {
		return nil, 0, err
	}
	l, err = lab.Parse(filepath.Base(name), text)
	return l, number, err
}
