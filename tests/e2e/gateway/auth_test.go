package gateway

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// tokenOf returns the token in the answer to an authenticate request.
func tokenOf(t *testing.T, answer string) string {
	t.Helper()
	var parsed struct {
		Token string `json:"token"`
	}
	if at := strings.IndexByte(answer, '{'); at < 0 || json.Unmarshal([]byte(answer[at:]), &parsed) != nil || parsed.Token == "" {
		t.Fatalf("the answer has no token: %s", answer)
	}
	return parsed.Token
}

// TestAuth compares the responses to requests about users, roles and tokens with those of etcd. TOKEN in a header
// stands for the member's last token.
func TestAuth(t *testing.T) {
	t.Parallel()
	put, root := `{"key":"Zm9v","value":"YmFy"}`, "Authorization: TOKEN"
	table := []request{
		post("/v3/auth/status", `{}`), post("/v3/auth/enable", ``), post("/v3/auth/authenticate", `{"name":"root","password":"pw"}`),
		post("/v3/auth/user/add", `{"name":"root","password":"pw"}`), post("/v3/auth/user/add", `{"name":"root","password":"pw"}`),
		post("/v3/auth/user/add", `{"name":""}`), post("/v3/auth/user/add", `{"name":"alice","options":{"no_password":true}}`),
		post("/v3/auth/user/add", `{"name":"bob","password":"pw"}`), post("/v3/auth/role/add", `{"name":"root"}`),
		post("/v3/auth/role/add", `{"name":"some"}`), post("/v3/auth/user/grant", `{"user":"root","role":"root"}`),
		post("/v3/auth/user/grant", `{"user":"bob","role":"some"}`), post("/v3/auth/user/grant", `{"user":"bob","role":"none"}`),
		post("/v3/auth/role/grant", `{"name":"some","perm":{"permType":"WRITE","key":"Zm9v"}}`),
		post("/v3/auth/role/grant", `{"name":"some","perm":{"permType":2,"key":"eA==","range_end":"AA=="}}`),
		post("/v3/auth/role/get", `{"role":"some"}`), post("/v3/auth/role/get", `{"role":"root"}`), post("/v3/auth/role/list", `{}`),
		post("/v3/auth/user/get", `{"name":"bob"}`), post("/v3/auth/user/list", `{}`), post("/v3/auth/enable", ``), post("/v3/auth/status", ``),
		post("/v3/kv/put", put), post("/v3/kv/put", put, "Authorization: nonsense"), post("/v3/kv/put", put, "Grpc-Metadata-Token: nonsense"),
		post("/v3/auth/authenticate", `{"name":"root","password":"no"}`), post("/v3/auth/authenticate", `{"name":"root","password":"pw"}`),
		post("/v3/kv/put", put, root), post("/v3/kv/put", put, "Authorization: Bearer TOKEN"), post("/v3/kv/put", put, "Grpc-Metadata-Token: TOKEN"),
		post("/v3/maintenance/hashkv", `{}`, root), post("/v3/auth/user/list", `{}`, root),
		post("/v3/auth/authenticate", `{"name":"bob","password":"pw"}`),
		post("/v3/kv/put", put, root), post("/v3/kv/range", `{"key":"Zm9v"}`, root), post("/v3/maintenance/hashkv", `{}`, root),
		post("/v3/maintenance/defragment", `{}`, root), post("/v3/auth/user/list", `{}`, root), post("/v3/maintenance/status", `{}`, root),
		post("/v3/kv/compaction", `{"revision":"2"}`, root),
		{method: "POST", path: "/v3/watch", body: `{"create_request":{"key":"Zm9v"}}`, headers: []string{root}, lines: 1},
		{method: "POST", path: "/v3/watch", body: `{"create_request":{"key":"Zm9v"}}`, lines: 1},
		{method: "POST", path: "/v3/watch", body: `{"create_request":{"key":"eA==","start_revision":"1"}}`, headers: []string{root}, lines: 1},
		post("/v3/maintenance/snapshot", `{}`, root), post("/v3/maintenance/snapshot", `{}`), post("/v3/auth/disable", ``, root),
		get("/health"), get("/readyz"),
		post("/v3/auth/authenticate", `{"name":"root","password":"pw"}`),
		post("/v3/auth/user/changepw", `{"name":"bob","password":"new"}`, root), post("/v3/auth/role/revoke", `{"role":"some","key":"Zm9v"}`, root),
		post("/v3/auth/user/revoke", `{"name":"bob","role":"some"}`, root), post("/v3/auth/role/delete", `{"role":"some"}`, root),
		post("/v3/auth/user/delete", `{"name":"bob"}`, root), post("/v3/auth/disable", ``, root), post("/v3/kv/put", put),
	}
	members := []*proc.Member{
		proc.Start(t, proc.Peer(t, "etcd"), 1, "--bcrypt-cost", "4").Members[0],
		proc.Start(t, proc.Build(t, "upkeep"), 1, "--bcrypt-cost", "4").Members[0],
	}
	awaitStorageVersion(t, "3.7.0", members...)
	tokens := make([]string, 2)
	for step, r := range table {
		answers := make([]string, 2)
		for i, m := range members {
			one := r
			one.headers = nil
			for _, header := range r.headers {
				one.headers = append(one.headers, strings.ReplaceAll(header, "TOKEN", tokens[i]))
			}
			answers[i] = send(t, m, one)
			if strings.Contains(answers[i], `"token"`) {
				tokens[i] = tokenOf(t, answers[i])
				answers[i] = strings.ReplaceAll(answers[i], tokens[i], "TOKEN")
			}
		}
		if answers[0] != answers[1] {
			t.Errorf("step %d, %s %s %q\nupkeep: %s\netcd:   %s", step, r.path, r.body, r.headers, answers[1], answers[0])
		}
	}
	// Upkeep's own paths must also refuse requests without a token.
	send(t, members[1], post("/v3/auth/enable", ``))
	for _, path := range []string{"/v3/maintenance/defrag", "/v3/snapshot/save", "/v3/maintenance/compaction", "/v3/upkeep/none", "/v3/snapshot/restore?live=true&to_revision=1"} {
		if got := send(t, members[1], post(path, `{}`)); !strings.HasPrefix(got, "4") {
			t.Errorf("%s without a token: %s", path, got)
		}
	}
}

// TestCommonName checks that the gateway refuses requests that depend on the user name in a client certificate.
func TestCommonName(t *testing.T) {
	t.Parallel()
	ca := certs.NewAuthority(t, "ca")
	server := ca.Issue(t, certs.Spec{CommonName: "server", IPs: []string{"127.0.0.1"}})
	clients := map[string]*tls.Config{
		"named":   ca.Client(t, ca.Issue(t, certs.Spec{CommonName: "root"})),
		"unnamed": ca.Client(t, ca.Issue(t, certs.Spec{})),
	}
	var urls [2]string
	for i, program := range []string{proc.Peer(t, "etcd"), proc.Build(t, "upkeep")} {
		free := ports.Free(t, 2)
		urls[i] = fmt.Sprintf("https://127.0.0.1:%d", free[0])
		proc.Single(t, program, t.TempDir(), fmt.Sprintf("http://127.0.0.1:%d", free[1]), "--listen-client-http-urls", urls[i],
			"--cert-file", server.CertFile, "--key-file", server.KeyFile, "--trusted-ca-file", ca.CertFile, "--client-cert-auth",
			"--bcrypt-cost", "4")
	}
	both := func(client string, r request) {
		t.Helper()
		want, got := sendTo(t, urls[0], clients[client], r), sendTo(t, urls[1], clients[client], r)
		if strings.HasPrefix(want, "400 Bad Request []\nContent-Type: [\"text/plain") { // etcd refuses the request before it checks the origin
			got = withoutOrigins(got)
		}
		if got != want {
			t.Errorf("%s, %s %s\nupkeep: %s\netcd:   %s", client, r.method, r.path, got, want)
		}
	}
	put := post("/v3/kv/put", `{"key":"Zm9v"}`)
	both("named", put)
	both("unnamed", put)
	both("unnamed", post("/v3/auth/user/add", `{"name":"root","password":"pw"}`))
	both("unnamed", post("/v3/auth/role/add", `{"name":"root"}`))
	both("unnamed", post("/v3/auth/user/grant", `{"user":"root","role":"root"}`))
	both("unnamed", post("/v3/auth/enable", ``))
	for _, client := range []string{"named", "unnamed"} {
		for _, r := range []request{put, post("/v3beta/kv/put", `{}`), post("/v3/nothing", `{}`), get("/health"), get("/readyz")} {
			both(client, r)
		}
	}
}

func withoutOrigins(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "Access-Control-") {
			b.WriteString(line)
		}
	}
	return b.String()
}
