// Package local tests `upkeep local` as a program in any language would use it. The tests start it with --json, read
// the addresses from its output, and use ordinary clients and HTTP.
package local

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/child"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// addresses is the line that the program prints.
type addresses struct {
	Endpoints []string
	Control   string
	TLS       struct{ CA, Cert, Key string }
	Instances []addresses
}

// run starts `upkeep local`. The program ends when the test closes its input.
func run(t *testing.T, flags ...string) addresses {
	t.Helper()
	return runWith(t, nil, flags...)
}

// runWith is like run, with additional environment variables.
func runWith(t *testing.T, environ []string, flags ...string) addresses {
	t.Helper()
	cmd := exec.Command(proc.Build(t, "upkeep"), append([]string{"local", "--json"}, flags...)...)
	cmd.SysProcAttr = child.Attributes(false)
	temp := t.TempDir()
	cmd.Env = slices.Concat(os.Environ(), environ, []string{"TMPDIR=" + temp})
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	cmd.Stderr = &log
	begin := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(output)
	t.Cleanup(func() {
		input.Close()
		more, _ := io.ReadAll(lines)
		if err := cmd.Wait(); err != nil || len(more) > 0 || log.Len() > 0 {
			t.Errorf("the program ended with %v, %q on standard output and %q on standard error", err, more, &log)
		}
		if left, err := filepath.Glob(filepath.Join(temp, "*")); err != nil || len(left) > 0 {
			t.Errorf("after the end, these files are left: %v, %v", left, err)
		}
	})
	line, err := lines.ReadBytes('\n')
	if err != nil {
		t.Fatalf("the program printed no addresses: %v", err)
	}
	t.Logf("ready after %v", time.Since(begin).Round(time.Millisecond))
	var a addresses
	if err := json.Unmarshal(line, &a); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return a
}

// post sends a command, and returns the status code and the message.
func (a addresses) post(t *testing.T, path string) (code int, message string) {
	t.Helper()
	begin := time.Now()
	code, text := proc.Post(t, a.Control+path, "", "")
	var answer struct{ Message, Error string }
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	t.Logf("%6d ms  %s: %s%s", time.Since(begin).Milliseconds(), path, answer.Message, answer.Error)
	return code, answer.Message + answer.Error
}

func (a addresses) must(t *testing.T, path string) {
	t.Helper()
	if code, message := a.post(t, path); code != http.StatusOK {
		t.Fatalf("%s: %d %s", path, code, message)
	}
}

func (a addresses) client(t *testing.T, change func(*clientv3.Config)) *clientv3.Client {
	t.Helper()
	config := clientv3.Config{Endpoints: a.Endpoints, Logger: zap.NewNop()}
	if change != nil {
		change(&config)
	}
	client, err := clientv3.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// limited returns a context for the requests of one test.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func must[T any](t *testing.T) func(T, error) T {
	return func(value T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

// TestService tests a service that uses leases and a watch, through a failover and two hours of virtual time.
func TestService(t *testing.T) {
	for _, clock := range []string{"1", "0"} {
		t.Run("clock="+clock, func(t *testing.T) {
			t.Parallel()
			a := run(t, "--virtual", "--clock="+clock)
			client, ctx := a.client(t, nil), limited(t)
			watch := client.Watch(ctx, "job")
			hour := must[*clientv3.LeaseGrantResponse](t)(client.Grant(ctx, 3600))
			must[*clientv3.PutResponse](t)(client.Put(ctx, "job", "w1", clientv3.WithLease(hour.ID)))
			kept := must[*clientv3.LeaseGrantResponse](t)(client.Grant(ctx, 10))
			must[*clientv3.PutResponse](t)(client.Put(ctx, "kept", "w1", clientv3.WithLease(kept.ID)))
			<-must[<-chan *clientv3.LeaseKeepAliveResponse](t)(client.KeepAlive(ctx, kept.ID))
			a.must(t, "/advance?by=2h")
			events := append((<-watch).Events, (<-watch).Events...)
			if len(events) != 2 || events[0].Type != clientv3.EventTypePut || events[1].Type != clientv3.EventTypeDelete {
				t.Errorf("the watcher received %v", events)
			}
			if n := must[*clientv3.GetResponse](t)(client.Get(ctx, "kept")).Count; n != 1 {
				t.Error("the lease that the client keeps alive has expired")
			}
			a.must(t, "/kill/1")
			a.must(t, "/advance?until=leader")
			must[*clientv3.PutResponse](t)(client.Put(ctx, "after the failover", "x"))
			a.must(t, "/start/1")

			a.must(t, "/alarm/nospace")
			if _, err := client.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrNoSpace) {
				t.Errorf("a put while NOSPACE is raised: %v", err)
			}
			a.must(t, "/reset")
			if n := must[*clientv3.GetResponse](t)(client.Get(ctx, "", clientv3.WithFromKey())).Count; n != 0 {
				t.Errorf("%d keys after a reset", n)
			}
			must[*clientv3.PutResponse](t)(client.Put(ctx, "k", "v"))
		})
	}
}

func TestInstancesAreSeparate(t *testing.T) {
	t.Parallel()
	a := run(t, "--virtual", "--instances=3", "--members=1")
	if len(a.Instances) != 3 {
		t.Fatalf("%+v", a)
	}
	for i, instance := range a.Instances {
		client, ctx := instance.client(t, nil), limited(t)
		must[*clientv3.PutResponse](t)(client.Put(ctx, fmt.Sprint("k", i), "v"))
		instance.must(t, fmt.Sprintf("/advance?by=%dm", i+1))
		if n := must[*clientv3.GetResponse](t)(client.Get(ctx, "k", clientv3.WithPrefix())).Count; n != 1 {
			t.Errorf("%d keys in instance %d", n, i)
		}
	}
}

// TestTLSAndUsers checks that commands work while authentication is enabled.
func TestTLSAndUsers(t *testing.T) {
	t.Parallel()
	checkTLSAndUsers(t, run(t, "--virtual", "--tls"))
}

func checkTLSAndUsers(t *testing.T, a addresses) {
	pair := must[tls.Certificate](t)(tls.LoadX509KeyPair(a.TLS.Cert, a.TLS.Key))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must[[]byte](t)(os.ReadFile(a.TLS.CA)))
	secure := func(c *clientv3.Config) { c.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots} }
	client, ctx := a.client(t, secure), limited(t)
	must[*clientv3.AuthUserAddResponse](t)(client.UserAdd(ctx, "root", "secret"))
	must[*clientv3.AuthUserGrantRoleResponse](t)(client.UserGrantRole(ctx, "root", "root"))
	must[*clientv3.AuthEnableResponse](t)(client.AuthEnable(ctx))
	if _, err := client.Put(ctx, "k", "v"); err == nil {
		t.Error("a put without a user succeeded")
	}
	named := a.client(t, func(c *clientv3.Config) { secure(c); c.Username, c.Password = "root", "secret" })
	must[*clientv3.PutResponse](t)(named.Put(ctx, "k", "v"))
	for _, path := range []string{"/compact", "/defrag?member=1", "/lead/2", "/alarm/nospace", "/disarm", "/advance?until=key-gone&key=x", "/reset"} {
		a.must(t, path)
	}
	must[*clientv3.PutResponse](t)(client.Put(ctx, "k", "v"))
}

// TestAddedVoterIsWanted checks that a cluster which forms by itself wants to keep a voter that was added. It would otherwise remove one.
func TestAddedVoterIsWanted(t *testing.T) {
	t.Parallel()
	a := run(t, steady...)
	wanted := func() string {
		_, text := proc.Post(t, "http://"+a.Endpoints[0]+"/v3/upkeep/policy/get", "", "{}")
		var policy struct {
			Set struct{ Members struct{ Voters int } }
		}
		if err := json.Unmarshal([]byte(text), &policy); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(policy.Set.Members.Voters)
	}
	for wanted() != "3" { // the leader sets the number of founders
		time.Sleep(10 * time.Millisecond)
	}
	a.must(t, "/add")
	if n := wanted(); n != "4" {
		t.Errorf("the cluster wants %s voters", n)
	}
	// With authentication, only root may change the policy.
	first := func(c *clientv3.Config) { c.Endpoints = a.Endpoints[:1] }
	client, ctx, ok := a.client(t, first), limited(t), wantError(t, nil)
	ok(client.UserAdd(ctx, "root", "secret"))
	ok(client.UserGrantRole(ctx, "root", "root"))
	ok(client.AuthEnable(ctx))
	a.must(t, "/remove/4")
	ok(a.client(t, func(c *clientv3.Config) { first(c); c.Username, c.Password = "root", "secret" }).AuthDisable(ctx))
	if n := wanted(); n != "3" {
		t.Errorf("after the removal, the cluster wants %s voters", n)
	}
}

// TestPagesAreRefused checks that a page in a browser can neither send commands nor read the status.
func TestPagesAreRefused(t *testing.T) {
	t.Parallel()
	a := run(t, "--virtual", "--members=1")
	for _, c := range []struct {
		header, value string
		want          int
	}{{"", "", 200}, {"Origin", "https://a.example", 403}, {"Origin", "null", 403}, {"Host", "rebound.example", 421}} {
		for _, path := range []string{"POST /disarm", "GET /status"} {
			method, path, _ := strings.Cut(path, " ")
			request := must[*http.Request](t)(http.NewRequestWithContext(t.Context(), method, a.Control+path, nil))
			if request.Header.Set(c.header, c.value); c.header == "Host" {
				request.Host = c.value
			}
			if c.header == "" {
				request.Header = nil
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != c.want {
				t.Errorf("%s with %s %s: %d, want %d", path, c.header, c.value, response.StatusCode, c.want)
			}
		}
	}
}
