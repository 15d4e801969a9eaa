package scenario

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

var (
	errorMessage = regexp.MustCompile(`(?m)^Error: (.*)`)
	grantedLease = regexp.MustCompile(`^lease (\w+) granted`)
)

// runProgram executes a command line of etcdctl or etcdutl.
func (s *Session) runProgram(ctx context.Context, step Step, name string, args []string) (string, error) {
	if len(args) == 0 {
		return "", invalid("%s needs a command", name)
	}
	withRevisions := slices.Contains([]string{"put", "get", "del"}, args[0]) && !slices.Contains(args, "-w")
	if withRevisions {
		args = append(args, "-w", "json")
	}
	var out, complaints proc.Buffer
	var succeeded bool
	if name == "etcdutl" && s.stage.Etcdutl != "" {
		cmd := exec.CommandContext(ctx, s.stage.Etcdutl, args...)
		cmd.Stdout, cmd.Stderr = &out, &complaints
		succeeded = cmd.Run() == nil
	} else {
		host := command.Host{Name: name, Environ: s.clientEnviron(args)}
		succeeded = host.Run(ctx, args, strings.NewReader(""), &out, &complaints) == 0
	}
	if !succeeded {
		message := complaints.String()
		if found := errorMessage.FindStringSubmatch(message); found != nil {
			message = found[1]
		}
		return "", Refusal(s.contract(message))
	}
	if withRevisions {
		return describeKeys(args[0], out.String())
	}
	if found := grantedLease.FindStringSubmatch(out.String()); found != nil {
		s.store(step.value("as"), found[1])
	}
	if args[0] == "member" || args[0] == "alarm" {
		s.learnIDs()
	}
	return s.contract(out.String()), nil
}

func (s *Session) clientEnviron(args []string) []string {
	environ := []string{"ETCDCTL_COMMAND_TIMEOUT=" + Long.String(), "ETCDCTL_DIAL_TIMEOUT=" + Long.String()}
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--endpoints") }) {
		return environ
	}
	return append(environ, "ETCDCTL_ENDPOINTS="+s.Endpoint(1))
}

// describeKeys describes the JSON that put, get or del has printed.
func describeKeys(verb, printed string) (string, error) {
	var response struct {
		Header  struct{ Revision int64 }
		Deleted int64
		Kvs     []*mvccpb.KeyValue
	}
	if err := json.Unmarshal([]byte(printed), &response); err != nil {
		return "", err
	}
	switch verb {
	case "put":
		return fmt.Sprint("revision ", response.Header.Revision), nil
	case "del":
		return fmt.Sprintf("%d deleted, revision %d", response.Deleted, response.Header.Revision), nil
	}
	var lines []string
	for _, kv := range response.Kvs {
		lines = append(lines, fmt.Sprintf("%s, version %d", describePair(kv), kv.Version))
	}
	return cmp.Or(strings.Join(lines, "\n"), nothing), nil
}

func describePair(kv *mvccpb.KeyValue) string {
	if len(kv.Value) == 0 {
		return fmt.Sprintf("%s, revision %d", kv.Key, kv.ModRevision)
	}
	return fmt.Sprintf("%s = %s, revision %d", kv.Key, describeValue(kv.Value), kv.ModRevision)
}

func describeValue(value []byte) string {
	if len(value) > 40 {
		return fmt.Sprintf("(%d bytes)", len(value))
	}
	return string(value)
}
