package command

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Host stands in for the operating system, if a command runs as a function of a shell.
type Host struct {
	// Name is the name by which the command was called; see RunAs.
	Name string
	// Environ has the environment variables, as NAME=VALUE.
	Environ []string
	// Exec runs the command of a lock or a watch with further variables, and returns its exit status.
	Exec func(ctx context.Context, words, variables []string) int
	// Secret reads a password without showing it. If it is nil, passwords are lines of the input.
	Secret func() (string, error)
	// Got, if set, is called when the command get has read values. revision is that of the flag --rev.
	Got func(key string, revision int64, response *clientv3.GetResponse)
}

// Run is like RunContext, but uses the host.
func (h Host) Run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	a := newApp(in, out, errOut)
	a.host = &h
	a.standsInFor = etcdTool(h.Name)
	return a.run(ctx, args)
}

func (s *streams) environ() []string {
	if s.host == nil {
		return os.Environ()
	}
	return s.host.Environ
}

func (s *streams) getenv(name string) string {
	if s.host == nil {
		return os.Getenv(name)
	}
	for _, pair := range slices.Backward(s.host.Environ) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

func (h *Host) exec(ctx context.Context, words, variables []string) error {
	if code := h.Exec(ctx, words, variables); code != exitOK {
		return failed(code)
	}
	return nil
}
