package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/upkeep-kv/upkeep/server/metrics"
)

// fakeState is the state of a member, as set by a script.
type fakeState struct {
	alarms          []string
	noLeader        bool
	learner         bool
	serializableErr error
	linearizableErr error
	versions        Versions
}

func (f *fakeState) Alarms() []string   { return f.alarms }
func (f *fakeState) HasLeader() bool    { return !f.noLeader }
func (f *fakeState) IsLearner() bool    { return f.learner }
func (f *fakeState) Versions() Versions { return f.versions }
func (f *fakeState) Vars() map[string]any {
	return map[string]any{
		"raft.status": map[string]any{"id": "8e9e05c52164694d", "term": 2}, "file_descriptor_limit": 20000,
	}
}

func (f *fakeState) Read(ctx context.Context, linearizable bool) error {
	if _, limited := ctx.Deadline(); !limited {
		return errors.New("no deadline")
	}
	if linearizable {
		return f.linearizableErr
	}
	return f.serializableErr
}

// TestEndpoints runs the scripts in testdata. "state" sets the state of the member. All other commands send requests to one of the
// handlers. The output contains status codes and bodies, and the counted results if requested.
func TestEndpoints(t *testing.T) {
	datadriven.Walk(t, "testdata/endpoints", func(t *testing.T, path string) {
		state := &fakeState{}
		registry := prometheus.NewRegistry()
		config := Config{
			State:    state,
			Metrics:  http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "the metrics") }),
			Counters: metrics.New(registry, false),
		}
		handlers := map[string]http.Handler{"client": ClientHandler(config), "metrics": MetricsHandler(config), "peer": PeerHandler(config)}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd == "state" {
				setState(t, state, d)
				return ""
			}
			var b strings.Builder
			for line := range strings.Lines(d.Input) {
				before := healthCounters(t, registry)
				method, target, _ := strings.Cut(strings.TrimSpace(line), " ")
				recorder := httptest.NewRecorder()
				handlers[d.Cmd].ServeHTTP(recorder, httptest.NewRequest(method, "http://member"+target, nil))
				fmt.Fprintf(&b, "%s %s: %d %s %q\n", method, target, recorder.Code, recorder.Header().Get("Content-Type"), recorder.Body)
				if d.HasArg("observed") {
					after := healthCounters(t, registry)
					for _, name := range slices.Sorted(maps.Keys(after)) {
						b.WriteString(strings.Repeat("  "+name+"\n", after[name]-before[name]))
					}
				}
			}
			return b.String()
		})
	})
}

func newCounters() *metrics.Metrics { return metrics.New(prometheus.NewRegistry(), false) }

// healthCounters returns how often each health check has had each result.
func healthCounters(t *testing.T, registry *prometheus.Registry) map[string]int {
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for _, family := range families {
		for _, series := range family.Metric {
			count := int(series.GetCounter().GetValue())
			switch labels := series.Label; family.GetName() {
			case "etcd_server_health_success":
				counts["healthy=true"] = count
			case "etcd_server_health_failures":
				counts["healthy=false"] = count
			case "etcd_server_healthchecks_total":
				check, status, endpoint := labels[0].GetValue(), labels[1].GetValue(), labels[2].GetValue()
				counts[fmt.Sprintf("%s/%s=%v", endpoint, check, status == "success")] = count
			}
		}
	}
	return counts
}

func setState(t *testing.T, state *fakeState, d *datadriven.TestData) {
	*state = fakeState{versions: Versions{Server: "3.7.3", Cluster: "3.7.0", Storage: "3.7.0", Program: "0.1.0"}}
	for _, arg := range d.CmdArgs {
		switch arg.Key {
		case "alarms":
			state.alarms = arg.Vals
		case "no-leader":
			state.noLeader = true
		case "learner":
			state.learner = true
		case "serializable":
			state.serializableErr = errors.New(arg.Vals[0])
		case "linearizable":
			state.linearizableErr = errors.New(arg.Vals[0])
		case "undecided":
			state.versions.Cluster, state.versions.Storage = "", ""
		default:
			t.Fatalf("unknown state %s", arg.Key)
		}
	}
}

func TestCrossOrigin(t *testing.T) {
	handler := ClientHandler(Config{State: &fakeState{}})
	for _, path := range []string{"/health", "/nowhere"} {
		recorder := httptest.NewRecorder()
		handler.ServeHTTP(recorder, httptest.NewRequest(http.MethodOptions, path, nil))
		if recorder.Code != http.StatusOK || recorder.Header().Get("Access-Control-Allow-Origin") != "*" ||
			recorder.Header().Get("Access-Control-Allow-Methods") != "POST, GET, OPTIONS, PUT, DELETE" ||
			recorder.Header().Get("Access-Control-Allow-Headers") != "accept, content-type, authorization" {
			t.Errorf("OPTIONS %s: %d %v", path, recorder.Code, recorder.Header())
		}
	}
}

func TestRefusedClientReadsNoDebugPage(t *testing.T) {
	const stranger = "203.0.113.66:1"
	handler := ClientHandler(Config{
		State: &fakeState{}, Pprof: true, Requests: true, Counters: newCounters(),
		CheckClient: func(_ context.Context, address string) error {
			if address == stranger {
				return errors.New("a stranger")
			}
			return nil
		},
	})
	for path, forStranger := range map[string]int{
		"/debug/vars": http.StatusForbidden, "/debug/pprof/": http.StatusForbidden,
		"/debug/pprof/cmdline": http.StatusForbidden, "/debug/requests": http.StatusForbidden,
		"/health": http.StatusOK, "/version": http.StatusOK,
	} {
		for from, want := range map[string]int{stranger: forStranger, "127.0.0.1:1": http.StatusOK} {
			recorder, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
			request.RemoteAddr = from
			handler.ServeHTTP(recorder, request)
			if recorder.Code != want {
				t.Errorf("%s from %s: %d, want %d", path, from, recorder.Code, want)
			}
		}
	}
}

func TestVars(t *testing.T) {
	handler := ClientHandler(Config{State: &fakeState{}})
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/debug/vars", nil))
	var vars struct {
		Cmdline []string       `json:"cmdline"`
		Mem     map[string]any `json:"memstats"`
		Files   int            `json:"file_descriptor_limit"`
		Raft    struct {
			ID   string `json:"id"`
			Term int    `json:"term"`
		} `json:"raft.status"`
	}
	if err := json.Unmarshal(recorder.Body.Bytes(), &vars); err != nil {
		t.Fatalf("%v in %s", err, recorder.Body)
	}
	if len(vars.Cmdline) == 0 || len(vars.Mem) == 0 || vars.Files != 20000 || vars.Raft.ID != "8e9e05c52164694d" || vars.Raft.Term != 2 {
		t.Errorf("variables are %+v", vars)
	}
}

func TestPprofIsOptional(t *testing.T) {
	for _, on := range []bool{false, true} {
		handler := ClientHandler(Config{State: &fakeState{}, Pprof: on})
		for _, path := range []string{"/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/cmdline"} {
			recorder := httptest.NewRecorder()
			handler.ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, path, nil))
			if got := recorder.Code == http.StatusOK; got != on {
				t.Errorf("%s with pprof %v: %d", path, on, recorder.Code)
			}
		}
	}
}
