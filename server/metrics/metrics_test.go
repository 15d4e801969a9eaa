package metrics

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"google.golang.org/grpc/codes"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// used returns metrics that have each been used once, with distinct values where possible.
func used() *Metrics {
	m := New(prometheus.NewRegistry(), true)
	m.Identify(Identity{MemberID: 0x8e9e05c52164694d, Version: "3.7.3", Gates: []Gate{{"LeaseCheckpoint", "ALPHA", true}}})
	Truth(m, "etcd_server_has_leader", "Whether a leader is known.", func() bool { return true })
	Level(m, "etcd_debugging_mvcc_compact_revision", "Revision of the last compaction.", func() int64 { return -1 })
	Total(m, "upkeep_client_connections_refused_total", "Refused connections.", func() int { return 13 })
	useServer(m)
	usePeers(m)
	useStorage(m)
	return m
}

func useServer(m *Metrics) {
	m.LeaderChanged(0, 1)
	m.LeaderChanged(1, 0)
	m.HeartbeatSent(false)
	m.HeartbeatSent(true)
	m.ProposalsPending(3)
	m.ProposalFailed()
	m.SlowApply()
	m.ReadIndexSlow()
	m.ReadIndexFailed()
	m.SnapshotApplying(true)
	m.LearnerPromoted("")
	m.LearnerPromoted("not ready")
	m.HealthChecked(true)
	m.HealthChecked(false)
	m.CheckDone("readyz", "non_learner", true)
	m.CheckDone("readyz", "linearizable_read", false)
	m.SetClusterVersion("3.6")
	m.SetClusterVersion("3.7")
	m.AlarmChanged(1, "NOSPACE", true)
	m.RequestDone("Put", true, 3*time.Millisecond)
	m.Applied("Put", false, 3*time.Millisecond)
	m.RangeDone(true, 3*time.Millisecond)
	m.DeclareMethod("unary", "etcdserverpb.KV", "Range")
	m.CallStarted("unary", "etcdserverpb.KV", "Put")
	m.MessageReceived("unary", "etcdserverpb.KV", "Put")
	m.MessageSent("unary", "etcdserverpb.KV", "Put")
	m.CallHandled("unary", "etcdserverpb.KV", "Put", codes.ResourceExhausted, time.Second)
	m.ClientRequest("unary", "3.7")
}

func usePeers(m *Metrics) {
	m.PeerKnown(2, true)
	m.PeerKnown(3, true)
	m.PeerActive(2, true)
	m.PeerActive(2, false)
	m.PeerKnown(3, false)
	m.PeerSent(2, 10)
	m.PeerSendFailed(2)
	m.PeerReceived(2, 20)
	m.PeerReceiveFailed(2)
	m.PeerRoundTrip(2, time.Millisecond)
	m.SnapshotSending(2)
	m.SnapshotSent(2, true, time.Second)
	m.SnapshotSending(2)
	m.SnapshotSent(2, false, time.Second)
	m.SnapshotReceiving(2)
	m.SnapshotReceived(2, true, time.Second)
	m.SnapshotReceiving(2)
	m.SnapshotReceived(2, false, time.Second)
	m.ClientReceivedBytes(1)
	m.ClientSentBytes(2)
	m.StreamFailed("send", "watch")
}

func useStorage(m *Metrics) {
	m.WALSynced(time.Millisecond)
	m.WALWritten(512)
	m.WALWriteTook(time.Millisecond)
	m.Committed(Commit{4 * time.Millisecond, 3 * time.Millisecond, 2 * time.Millisecond, time.Millisecond, 5, 4096})
	m.SnapshotStreamed(time.Second)
	m.RaftSnapshotSaved(2 * time.Millisecond)
	m.DBReceived(2 * time.Second)
	m.DBSynced(time.Millisecond)
	m.Ranged()
	m.Put(300)
	m.Deleted(2)
	m.Txn(1)
	m.Txn(2)
	m.Hashed(time.Second)
	m.HashedToRev(time.Second)
	m.IndexCompacted(time.Millisecond)
	m.CompactionPiece(1000, 2*time.Millisecond)
	m.Compacted(time.Second)
	m.WatchSent(10, 40*time.Millisecond)
	m.WatchControlSent(time.Millisecond)
	m.WatchProgressSent(time.Millisecond)
	m.LeaseGranted(10)
	m.LeaseRevoked()
	m.LeaseRenewed()
	m.LeaseExpired(3)
	m.EntryProposed(1)
	m.EntryProposed(8)
	m.DefragStarted()
	m.DefragProgress("copy", 50, 100)
	m.DefragDone(Defrag{SizeBefore: 1000, SizeAfter: 300, Took: time.Second, LongestPause: time.Millisecond})
	m.DefragStarted()
	m.DefragDone(Defrag{Err: errors.New("no space")})
}

// TestValues prints all metrics after each was used once. It omits the values of metrics that describe the process.
func TestValues(t *testing.T) {
	datadriven.RunTest(t, "testdata/values", func(t *testing.T, d *datadriven.TestData) string {
		families, err := used().gather()
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for _, f := range families {
			name := f.GetName()
			if !strings.HasPrefix(name, d.CmdArgs[0].String()) || strings.HasPrefix(name, "go_") || strings.HasPrefix(name, "process_") {
				continue
			}
			for _, metric := range f.GetMetric() {
				fmt.Fprintf(&b, "%s%s %s\n", name, labels(metric), value(name, metric))
			}
		}
		return b.String()
	})
}

func labels(m *dto.Metric) string {
	var pairs []string
	for _, l := range m.GetLabel() {
		if l.GetName() == "server_go_version" {
			l.Value = new("any")
		}
		pairs = append(pairs, l.GetName()+"="+l.GetValue())
	}
	if len(pairs) == 0 {
		return ""
	}
	return "{" + strings.Join(pairs, ",") + "}"
}

func value(name string, m *dto.Metric) string {
	switch {
	case strings.HasPrefix(name, "os_fd_") || name == "etcd_debugging_mvcc_db_compaction_last":
		if m.GetGauge().GetValue() <= 0 {
			return "not positive"
		}
		return "positive"
	case m.Gauge != nil:
		return fmt.Sprintf("%.10g", m.GetGauge().GetValue())
	case m.Counter != nil:
		return fmt.Sprintf("%.10g", m.GetCounter().GetValue())
	default:
		h := m.GetHistogram()
		return fmt.Sprintf("count %d sum %g", h.GetSampleCount(), h.GetSampleSum())
	}
}

// shape returns the properties of a metric that dashboards depend on.
func shape(f *dto.MetricFamily) string {
	var names []string
	var bounds []float64
	for _, l := range f.GetMetric()[0].GetLabel() {
		names = append(names, l.GetName())
	}
	slices.Sort(names)
	for _, b := range f.GetMetric()[0].GetHistogram().GetBucket() {
		if b.GetUpperBound() < 1e300 {
			bounds = append(bounds, b.GetUpperBound())
		}
	}
	return fmt.Sprintf("%s labels %v buckets %v", f.GetType(), names, bounds)
}

// TestShapesAreEtcds compares types, labels and buckets with those of a running etcd. Whether a member has all
// of etcd's metrics is checked in tests/e2e/metrics.
func TestShapesAreEtcds(t *testing.T) {
	theirs := scrapeEtcd(t)
	families, err := used().gather()
	if err != nil {
		t.Fatal(err)
	}
	compared := 0
	for _, f := range families {
		peer, ok := theirs[f.GetName()]
		if !ok || len(peer.GetMetric()) == 0 {
			continue
		}
		compared++
		if ours, theirs := shape(f), shape(peer); ours != theirs {
			t.Errorf("%s is\n  %s, in etcd\n  %s", f.GetName(), ours, theirs)
		}
	}
	if compared < 50 {
		t.Errorf("only %d metrics could be compared", compared)
	}
}

func scrapeEtcd(t *testing.T) map[string]*dto.MetricFamily {
	server := proc.Single(t, proc.Peer(t, "etcd"), t.TempDir(), "http://"+ports.Address(t), "--metrics=extensive")
	if _, err := server.Client().Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	proc.Get(t, server.ClientURL+"/readyz")
	_, text := proc.Get(t, server.ClientURL+"/metrics")
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return families
}

func TestHandler(t *testing.T) {
	m := New(prometheus.NewRegistry(), false)
	for range 2 {
		recorder := httptest.NewRecorder()
		m.Handler()
		m.Handler().ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		if body := recorder.Body.String(); recorder.Code != http.StatusOK || !strings.Contains(body, "etcd_mvcc_put_total 0") || !strings.Contains(body, "go_goroutines") {
			t.Fatalf("code %d, body %s", recorder.Code, body)
		}
		if strings.Contains(recorder.Body.String(), "grpc_server_handling_seconds") {
			t.Error("basic metrics have gRPC histograms")
		}
	}
}

// Prometheus asks for gzip, and may ask for protobuf.
func TestCompressedScrape(t *testing.T) {
	for _, kind := range []expfmt.FormatType{expfmt.TypeTextPlain, expfmt.TypeProtoDelim} {
		request, recorder := httptest.NewRequest(http.MethodGet, "/metrics", nil), httptest.NewRecorder()
		request.Header.Set("Accept-Encoding", "gzip")
		request.Header.Set("Accept", string(expfmt.NewFormat(kind)))
		used().Handler().ServeHTTP(recorder, request)
		body, err := gzip.NewReader(recorder.Body)
		if err != nil || recorder.Header().Get("Content-Encoding") != "gzip" {
			t.Fatalf("headers %v: %v", recorder.Header(), err)
		}
		var family dto.MetricFamily
		decoder := expfmt.NewDecoder(bufio.NewReader(body), expfmt.ResponseFormat(recorder.Header()))
		for family.GetName() != "grpc_server_started_total" {
			if err := decoder.Decode(&family); err != nil {
				t.Fatal(err)
			}
		}
		if calls := family.GetMetric(); len(calls) != 2 || calls[0].GetCounter().GetValue() != 1 {
			t.Errorf("want one put and no range: %v", calls)
		}
	}
}

func TestConcurrentUse(t *testing.T) {
	m := New(prometheus.NewRegistry(), false)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for range 100 {
				m.RequestDone(fmt.Sprint("kind", i%3), true, time.Millisecond)
				m.CallStarted("unary", "s", fmt.Sprint(i%4))
				m.PeerSent(uint64(i%2), 1)
			}
		})
	}
	wg.Wait()
	var total float64
	for i := range uint64(2) {
		var metric dto.Metric
		if err := m.peer(i).sentBytes.Write(&metric); err != nil {
			t.Fatal(err)
		}
		total += metric.GetCounter().GetValue()
	}
	if total != 800 {
		t.Errorf("counted %g of 800", total)
	}
}

func TestMethodsWithTheSameName(t *testing.T) {
	m := New(prometheus.NewRegistry(), false)
	calls := map[string]float64{"first": 1, "second": 2}
	for _, service := range []string{"second", "first", "second"} {
		m.CallHandled("unary", service, "Status", codes.OK, time.Millisecond)
	}
	for service, want := range calls {
		var metric dto.Metric
		err := m.handled.with("OK", "Status", service, "unary").Write(&metric)
		if got := metric.GetCounter().GetValue(); err != nil || got != want {
			t.Errorf("%s has %g calls, want %g (%v)", service, got, want, err)
		}
	}
}

func TestClientVersionsAreBounded(t *testing.T) {
	m := New(prometheus.NewRegistry(), false)
	for i := range 1000 {
		m.ClientRequest("unary", fmt.Sprint(i))
	}
	if n := len(*m.clients.current.Load()); n > 65 {
		t.Errorf("%d client versions have their own metrics", n)
	}
}

func TestRemovedMemberHasNoTraffic(t *testing.T) {
	m := used()
	m.PeerSent(0xabc, 1)
	m.PeerKnown(0xabc, false)
	m.PeerReceiveFailed(0xabc)
	page := scrape(m, "/metrics", expfmt.TypeTextPlain).Body.String()
	if n := strings.Count(page, `"abc"`); n != 1 {
		t.Errorf("%d series name the removed member; want only that of etcd_network_known_peers", n)
	}
}

func TestHotPathsDoNotAllocate(t *testing.T) {
	m := New(prometheus.NewRegistry(), true)
	call := func() {
		m.CallStarted("unary", "etcdserverpb.KV", "Put")
		m.MessageReceived("unary", "etcdserverpb.KV", "Put")
		m.MessageSent("unary", "etcdserverpb.KV", "Put")
		m.CallHandled("unary", "etcdserverpb.KV", "Put", codes.OK, time.Millisecond)
		m.ClientRequest("unary", "3.7")
		m.RequestDone("Put", true, time.Millisecond)
		m.Applied("Put", true, time.Millisecond)
		m.RangeDone(true, time.Millisecond)
		m.PeerSent(1, 100)
		m.Put(100)
	}
	call()
	if n := testing.AllocsPerRun(100, call); n != 0 {
		t.Errorf("the metrics of a request cause %g allocations", n)
	}
}

func BenchmarkCall(b *testing.B) {
	m := New(prometheus.NewRegistry(), false)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			m.CallStarted("unary", "etcdserverpb.KV", "Put")
			m.MessageReceived("unary", "etcdserverpb.KV", "Put")
			m.MessageSent("unary", "etcdserverpb.KV", "Put")
			m.CallHandled("unary", "etcdserverpb.KV", "Put", codes.OK, time.Millisecond)
			m.RequestDone("Put", true, time.Millisecond)
		}
	})
}

func TestFaultySeriesIsLeftOut(t *testing.T) {
	for name, limits := range map[string][]Limit{
		"the same labels twice": {{Prefix: "a"}, {Prefix: "a"}},
		"an invalid label":      {{Prefix: "a"}, {Prefix: "\xff"}},
	} {
		m := New(prometheus.NewRegistry(), false)
		Truth(m, "etcd_server_has_leader", "Whether a leader is known.", func() bool { return true })
		m.ObserveLimits(func() []Limit { return limits })
		var page *httptest.ResponseRecorder
		for range 2 { // the second scrape shows the error of the first
			page = httptest.NewRecorder()
			m.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		}
		for _, want := range []string{
			"etcd_server_has_leader 1", `upkeep_limit_waiting_requests{prefix="a",user=""} 0`,
			`promhttp_metric_handler_errors_total{cause="gathering"} 1`,
		} {
			if page.Code != http.StatusOK || !strings.Contains(page.Body.String(), want) {
				t.Errorf("with %s, the status is %d, and the page lacks %s", name, page.Code, want)
			}
		}
	}
}
