package statefulset

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/state/membership"
)

const service = "store-headless.shop.svc:2380"

// served returns a StatefulSet whose API server sends the given status and text.
func served(t *testing.T, answer func() (status int, text string)) *Set {
	return servedBy(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/apis/apps/v1/namespaces/shop/statefulsets/store/scale" || r.Header.Get("Authorization") != "Bearer secret" {
			t.Errorf("request for %s with %v", r.URL, r.Header)
		}
		status, text := answer()
		w.WriteHeader(status)
		fmt.Fprint(w, text)
	})
}

// servedBy returns a StatefulSet whose API server is the given handler.
func servedBy(t *testing.T, handler http.HandlerFunc) *Set {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	account := t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"token": "secret\n", "namespace": "shop", "ca.crt": string(authority)} {
		if err := os.WriteFile(filepath.Join(account, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	a, err := newAPI(server.Listener.Addr().String(), account, nil)
	if err != nil {
		t.Fatal(err)
	}
	return newSet("store", service, a, zap.NewNop())
}

func TestAnswers(t *testing.T) {
	for _, c := range []struct {
		status     int
		text, want string
		refused    bool
	}{
		{200, `{"kind": "Scale", "spec": {"replicas": 2}}`, "[store-0." + service + " store-1." + service + "]", false},
		{200, `{"kind": "Scale", "spec": {}}`, "StatefulSet store has no replicas", false},
		{200, `{"kind": "Scale", "spec": {"replicas": 3000}}`, "a cluster can have at most 64", false},
		{200, `{}`, "instead of Scale", false},
		{200, `<html>`, "invalid character", false},
		{403, `{"kind": "Status", "message": "no role"}`, "403 Forbidden: no role", true},
		{503, ``, "503 Service Unavailable", false},
	} {
		s := served(t, func() (int, string) { return c.status, c.text })
		_, asked := s.Ask(t.Context())
		if got := fmt.Sprint(s.Machines()); !strings.Contains(got, c.want) || errors.Is(asked, ErrRefused) != c.refused {
			t.Errorf("%d %s: the machines are %s after the error %v, want %s", c.status, c.text, got, asked, c.want)
		}
	}
}

func TestLastAnswerApplies(t *testing.T) {
	status := make(chan int, 2)
	status <- 200
	status <- 500
	s := served(t, func() (int, string) { return <-status, `{"kind": "Scale", "spec": {"replicas": 3}}` })
	_, first := s.Ask(t.Context())
	_, second := s.Ask(t.Context())
	if n, err := s.Replicas(); first != nil || second == nil || n != 3 || err != nil {
		t.Errorf("%d replicas and the error %v, after the errors %v and %v", n, err, first, second)
	}
}

// members returns members with the given hosts. Those that end with a question mark are learners.
func members(hosts string) (all []membership.Member) {
	for _, name := range strings.Fields(hosts) {
		host, isLearner := strings.CutSuffix(name, "?")
		if !strings.Contains(host, ".") {
			host += "." + service
		}
		all = append(all, membership.Member{Name: name, PeerURLs: []string{"https://" + host}, IsLearner: isLearner})
	}
	return all
}

func TestSurplusAndVoters(t *testing.T) {
	for _, c := range []struct {
		why, members string
		replicas     int
		surplus      string
		voters       int
	}{
		{"growing", "store-0 store-1?", 3, "", 3},
		{"shrinking; the planner must not remove a voter", "store-0 store-1 store-2 store-10?", 1, "store-10? store-2 store-1", 3},
		{"the pod that stays must vote before the others can leave", "store-0? store-1 store-2", 1, "store-2 store-1", 3},
		{"switched off, or the API server has never answered", "store-0 store-1 store-2", 0, "", 3},
		{"other members belong to the operator", "store-0 store-5.elsewhere:2380 store-x store-1-1 other-7", 1, "", 5},
	} {
		s := newSet("store", service, api{}, zap.NewNop())
		s.mu.replicas = c.replicas
		var surplus []string
		for _, m := range s.Surplus(members(c.members), c.replicas) {
			surplus = append(surplus, m.Name)
		}
		if voters := s.Voters(members(c.members)); !slices.Equal(surplus, strings.Fields(c.surplus)) || voters != c.voters {
			t.Errorf("%s: %v are surplus, and %d voters are wanted", c.why, surplus, voters)
		}
	}
}
