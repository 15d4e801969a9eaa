package tls

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// volatile matches parts of etcdctl's output that differ between two runs, such as the time and the origin of a log
// line.
var volatile = regexp.MustCompile(`"ts":"[^"]*"|"caller":"[^"]*"|"target":"[^"]*"|127\.0\.0\.1:\d+|0x[0-9a-f]+`)

var granted = regexp.MustCompile(`(?m)lease [0-9a-f]{16}|^[0-9a-f]{16}$`)

// refusal matches the gateway's answer to a refused request. etcd's answer changes between starts: it treats the sender
// either as missing (400) or as a user without permissions (403).
var refusal = regexp.MustCompile(`^400 .*usernameisempty.*|^403 .*permissiondenied.*`)

// TestCommonNameIsUser: with --client-cert-auth, the common name of a client certificate is the user name. With
// --trusted-ca-file alone, it is not. All commands must have the same output with etcd and with Upkeep.
func TestCommonNameIsUser(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t, "ca")
	own := ca.Issue(t, certs.Spec{IPs: []string{"127.0.0.1"}})
	who := map[string]certs.Pair{}
	for _, name := range []string{"root", "alice", "mallory", ""} {
		who[name] = ca.Issue(t, certs.Spec{CommonName: name})
	}
	etcdctl := proc.Peer(t, "etcdctl")
	for name, flags := range map[string][]string{"client-cert-auth": {"--client-cert-auth"}, "authority alone": nil} {
		t.Run(name, func(t *testing.T) {
			transcript := func(program string) string {
				free := ports.Free(t, 2)
				m := proc.Prepare(t, program, "m0", filepath.Join(t.TempDir(), "m0"), "http://"+loopback(free[0]))
				address := loopback(free[1])
				m.Append("--listen-client-urls", "https://"+address+","+m.ClientURL, "--advertise-client-urls", "https://"+address,
					"--cert-file", own.CertFile, "--key-file", own.KeyFile, "--trusted-ca-file", ca.CertFile)
				m.Append(flags...)
				m.Restart()
				for _, set := range []string{
					"user add root:pw", "user grant-role root root", "user add alice --no-password", "role add r",
					"role grant-permission r readwrite a", "user grant-role alice r", "auth enable",
				} {
					ctl(t, etcdctl, 0, "", append([]string{"--endpoints", m.ClientURL}, strings.Fields(set)...)...)
				}
				var said strings.Builder
				for _, step := range [][2]string{
					{"alice", "put a 1"}, {"alice", "get a"}, {"alice", "put b 1"}, {"alice", "get a z"}, {"alice", "user list"},
					{"root", "put b 2"}, {"root", "user list"}, {"mallory", "get a"}, {"alice", "get b --user root:pw"},
					// A certificate without a name stands for a user without permissions, and not for a missing user.
					{"", "put a 1"}, {"", "get a"}, {"", "del a"}, {"", "watch a"}, {"", "user list"}, {"", "user get alice"}, {"", "role get r"},
					{"", "lease grant 100"}, {"", "lease list"}, {"", "lease timetolive 77"}, {"", "lease revoke 77"},
					{"", "lease keep-alive 77 --once"}, {"", "compaction 2"}, {"", "alarm list"}, {"", "auth status"},
					{"", "move-leader 1"}, {"", "downgrade validate 3.6"}, {"", "get a --user root:pw"},
				} {
					args := with(credentials(ca, who[step[0]]), "--endpoints", "https://"+address)
					out, code := run(t, etcdctl, append(args, strings.Fields(step[1])...)...)
					fmt.Fprintf(&said, "%s: %s\n%d %s", step[0], step[1], code, volatile.ReplaceAllString(granted.ReplaceAllString(out, "lease ?"), "?"))
				}
				for _, name := range []string{"alice", ""} {
					client := &http.Client{Transport: &http.Transport{TLSClientConfig: ca.Client(t, who[name]), DisableKeepAlives: true}}
					fmt.Fprintf(&said, "%s: %s\n", name, refusal.ReplaceAllString(postRange(t, client, "https://"+address), "refused"))
				}
				return said.String()
			}
			want, got := transcript(proc.Peer(t, "etcd")), transcript(proc.Build(t, "upkeep"))
			here, there := strings.Split(got, "\n"), strings.Split(want, "\n")
			for i := range max(len(here), len(there)) {
				if i >= len(here) || i >= len(there) || here[i] != there[i] {
					t.Errorf("the outputs differ from line %d on; Upkeep:\n%s\netcd:\n%s", i+1, strings.Join(here[min(i, len(here)):], "\n"),
						strings.Join(there[min(i, len(there)):], "\n"))
					break
				}
			}
			if allowed := "alice: put a 1\n0 OK"; strings.Contains(want, allowed) != (len(flags) > 0) {
				t.Errorf("the output with etcd is:\n%s", want)
			}
		})
	}
}

func postRange(t *testing.T, client *http.Client, url string) string {
	t.Helper()
	resp, err := client.Post(url+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"YQ=="}`))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Status + " " + strings.ReplaceAll(string(body), " ", "")
}
