package learn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/child"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/lab"
)

// In the shell of a mission, the command `member` controls the members. It runs "upkeep learn member", which sends its
// arguments to this program, at the address in memberAddress.
const (
	memberCommand = "member"
	memberAddress = "UPKEEP_LEARN_MEMBER"
	maxLineBytes  = 4 << 10
)

// shell runs a shell in which the learner repairs the cluster.
func (t *terminal) shell(ctx context.Context) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(t.serveMember), ReadHeaderTimeout: 10 * time.Second}
	defer server.Close()
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	programs := filepath.Join(t.cluster.Dir, "bin")
	if err := t.cluster.linkPrograms(programs); err != nil {
		return err
	}
	name := "bash"
	args := []string{"--norc", "--noprofile"}
	if _, err := exec.LookPath(name); err != nil {
		name, args = "sh", nil
	}
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = t.cluster.Dir, os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = child.Attributes(false)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "ETCDCTL_") }),
		"ETCDCTL_ENDPOINTS="+t.cluster.Endpoints(), memberAddress+"=http://"+listener.Addr().String(),
		"PATH="+programs+string(filepath.ListSeparator)+os.Getenv("PATH"), "PS1=rescue$ ")
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) { // the exit code of the last command is not a failure of the shell
		return fmt.Errorf("the shell cannot be started: %w", err)
	}
	return ctx.Err()
}

// linkPrograms creates a directory with upkeepctl, etcdctl and `member`.
func (c *cluster) linkPrograms(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	for _, name := range lab.Programs {
		path := c.programs[name]
		if path == "" && name == "etcdctl" {
			path = c.programs["upkeepctl"] // upkeepctl accepts the same commands as etcdctl
		}
		if path != "" {
			if err := os.Symlink(path, filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	script := fmt.Sprintf("#!/bin/sh\nexec '%s' learn %s \"$@\"\n", strings.ReplaceAll(self, "'", `'\''`), memberCommand)
	return os.WriteFile(filepath.Join(dir, memberCommand), []byte(script), 0o700) //nolint:gosec // the script must be executable
}

// serveMember runs one command of `member`.
func (t *terminal) serveMember(w http.ResponseWriter, r *http.Request) {
	if code, message := control.Refusal(r); code != 0 {
		http.Error(w, message, code)
		return
	}
	line, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxLineBytes))
	printed := ""
	if err == nil {
		printed, err = t.session.Command(r.Context(), memberCommand+" "+string(line))
	}
	if err != nil {
		w.WriteHeader(http.StatusConflict)
		if printed == "" {
			printed = err.Error() + "\n"
		}
	}
	_, _ = io.WriteString(w, printed) // fails only if the caller has ended
}

// member sends the arguments of `member` to the program that started the shell, and returns the exit code.
func member(address string, args []string, out io.Writer) (code int, err error) {
	request, err := http.NewRequestWithContext(context.Background(), http.MethodPost, address, strings.NewReader(strings.Join(args, " ")))
	if err != nil {
		return 1, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 1, err
	}
	defer response.Body.Close()
	if _, err := io.Copy(out, response.Body); err != nil || response.StatusCode != http.StatusOK {
		return 1, err
	}
	return 0, nil
}
