package flags

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/support/netns"
)

// exceptions contains the forms with which only etcd may start, by the subject of their row in docs/compatibility.md.
var exceptions = map[string]*regexp.Regexp{
	"`discovery-srv-name` in a config file, without a domain or `initial-cluster`": regexp.MustCompile(
		`^key discovery-srv-name="?[,xX0]`),
	"a certificate without its key, or a key without its certificate": regexp.MustCompile(
		`^\w+ (peer-)?(client-)?(cert|key)-file=\[?"?[,xX0]`),
	"unreadable certificates, authorities or revocation lists at the start": regexp.MustCompile(
		`^\w+ peer-(trusted-ca|crl)-file=\[?"?[,xX0]`),
}

// waitForever matches the forms with which etcd neither serves nor ends.
var waitForever = regexp.MustCompile(`^\w+ max-request-bytes=0$`)

// gateShare is the number of forms of which the gate tries one.
const gateShare = 47

// TestWhateverStartsEtcd starts Upkeep with each form of each setting. If it fails, etcd must fail as well. Many forms
// lead to the default ports, so the programs run in a network of their own.
func TestWhateverStartsEtcd(t *testing.T) {
	t.Parallel()
	upkeep, etcd, network := proc.Build(t, "upkeep"), proc.Peer(t, "etcd"), netns.Bridge(t, "10.0.0.254/24")
	manual, err := os.ReadFile("../../../docs/compatibility.md")
	check(t, err)
	forms := slices.DeleteFunc(allForms(t), func(f form) bool { return waitForever.MatchString(f.String()) })
	for subject, pattern := range exceptions {
		if !bytes.Contains(manual, []byte("| "+subject+" |")) {
			t.Errorf("compatibility.md has no row for %s", subject)
		}
		forms = slices.DeleteFunc(forms, func(f form) bool { return pattern.MatchString(f.String()) })
	}
	results := map[string]error{} // of Upkeep, by configuration; most forms lead to the same one
	for i, f := range forms {
		if i%gateShare != 0 && !longrun.Asked(t) {
			continue
		}
		t.Run(f.String(), func(t *testing.T) {
			args, environ := f.input(t)
			cfg, refusal := config.Parse(args, environ)
			if refusal == nil {
				if _, known := results[comparable(cfg)]; !known {
					results[comparable(cfg)] = tryStart(t, network, upkeep, args, environ)
				}
				refusal = results[comparable(cfg)]
			}
			if refusal != nil && tryStart(t, network, etcd, args, environ) == nil {
				t.Errorf("etcd starts, but Upkeep does not: %v", refusal)
			}
		})
	}
}

// input returns the arguments and the environment of a member that has this setting.
func (f form) input(t *testing.T) (args, environ []string) {
	switch f.way {
	case "key":
		text, path := f.value, filepath.Join(t.TempDir(), "config.yaml")
		for _, key := range slices.Backward(keyPath(f.name)) {
			text = fmt.Sprintf("{%s: %s}", key, text)
		}
		check(t, os.WriteFile(path, []byte(text), 0o600))
		return []string{"--config-file", path}, nil
	case "variable":
		environ = []string{envOf(f.name) + "=" + f.value}
	default:
		args = []string{"--" + f.name + "=" + f.value}
	}
	if f.name == "listen-client-urls" {
		args = append(args, "--advertise-client-urls=http://localhost:2379") // required by both programs
	}
	return args, environ
}

// tryStart runs a program in an empty directory, until it tells systemd that it is ready. If the program ends first,
// the error contains the end of its output.
func tryStart(t *testing.T, network *netns.Namespace, program string, args, environ []string) error {
	socket := "@" + rand.Text() // such a name exists only inside the network
	ctx, kill := context.WithTimeout(t.Context(), time.Minute)
	defer kill()
	var output strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = t.TempDir(), append(environ, "NOTIFY_SOCKET="+socket), &output
	var systemd net.PacketConn
	var err error
	network.Inside(func() {
		if systemd, err = net.ListenPacket("unixgram", socket); err == nil {
			err = cmd.Start()
		}
	})
	check(t, err)
	ended := make(chan error)
	go func() {
		err := cmd.Wait()
		systemd.Close()
		ended <- err
	}()
	ready := false
	for message, n := make([]byte, 1024), 0; err == nil && !ready; {
		n, _, err = systemd.ReadFrom(message)
		ready = err == nil && bytes.Contains(message[:n], []byte("READY=1"))
	}
	if ctx.Err() != nil {
		t.Errorf("%s has neither started nor ended", program)
	}
	kill()
	if err := <-ended; !ready {
		return fmt.Errorf("%v: %s", err, output.String()[max(0, output.Len()-300):])
	}
	return nil
}
