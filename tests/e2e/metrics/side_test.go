package metrics

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

const (
	maxRequestBytes = 1_000_000
	quotaBytes      = 2_500_000
	// A request of tooLargeBytes is refused for its size. Once there is a megabyte of data, one of tooMuchBytes is
	// refused for the quota, which is checked first.
	tooLargeBytes = 1_010_000
	tooMuchBytes  = 1_500_000
)

var (
	flagsOfBoth = []string{
		"--metrics=extensive", "--strict-reconfig-check=false", "--snapshot-count=100", "--snapshot-catchup-entries=50",
		fmt.Sprint("--max-request-bytes=", maxRequestBytes), fmt.Sprint("--quota-backend-bytes=", quotaBytes),
		"--bcrypt-cost=4",
	}
	// With these flags, Upkeep does only the maintenance that a scenario asks for, and needs state transfers like etcd.
	flagsOfUpkeep = []string{"--upkeep-defrag=false", "--upkeep-check-interval=0", "--upkeep-keep-log-bytes=-1"}
)

// side is the cluster of one program. At first, m0 is its leader.
type side struct {
	t       *testing.T
	ctx     context.Context
	program string
	cluster *proc.Cluster
	// client is connected to the last member, and clients to one member each.
	client  *clientv3.Client
	clients []*clientv3.Client
	logs    []string          // the path of each member's log
	ids     []uint64          // of each member
	names   map[string]string // of members, by their IDs in hexadecimal, which differ between the sides
	down    map[int]bool

	endWatches func()

	last   observation       // the basis of the next comparison
	shapes map[string]string // of all metrics so far
	used   map[string]bool   // the counters and histograms that have not been 0
	lines  []line            // all so far
}

func newSide(t *testing.T, program string, members int, flags []string) *side {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	t.Cleanup(cancel)
	s := &side{
		t: t, ctx: ctx, program: program, names: map[string]string{}, down: map[int]bool{}, shapes: map[string]string{},
		used: map[string]bool{},
		cluster: proc.PrepareCluster(t, program, proc.PeerURLs(t, "http", members),
			slices.Concat(flagsOfBoth, flags)...),
	}
	dir := t.TempDir()
	for i, m := range s.cluster.Members {
		s.logs = append(s.logs, filepath.Join(dir, m.Name))
		m.Append("--log-outputs=" + s.logs[i])
	}
	return s
}

func (s *side) start() {
	s.cluster.Restart()
	s.cluster.MoveLeader(s.cluster.Client(), s.cluster.Members[0])
	for _, m := range s.cluster.Members {
		s.client = m.Client()
		s.clients = append(s.clients, s.client)
		s.ids = append(s.ids, m.Status().Header.MemberId)
		s.name(s.ids[len(s.ids)-1], m.Name)
	}
	for i := range s.cluster.Members {
		s.await(i, `etcd_cluster_version{cluster_version="3.7"}`, 1)
	}
}

func (s *side) name(id uint64, name string) { s.names[fmt.Sprintf("%x", id)] = name }

// ok fails the test if a call has returned an error.
func (s *side) ok(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", filepath.Base(s.program), err)
	}
}

// refused fails the test unless a call has returned an error.
func (s *side) refused(_ any, err error) {
	s.t.Helper()
	if err == nil {
		s.t.Fatalf("%s has accepted the request", filepath.Base(s.program))
	}
}

// await waits until a series of a member has a value.
func (s *side) await(member int, name string, value float64) {
	s.t.Helper()
	wait.Until(s.t, fmt.Sprintf("%s is %v on m%d of %s", name, value, member, s.program), func() bool {
		got, found := s.scrape(member)[name]
		return found && got.value == value
	})
}

// awaitRise waits until a counter of a member is not 0.
func (s *side) awaitRise(member int, name string) {
	s.t.Helper()
	wait.Until(s.t, fmt.Sprintf("%s rises on m%d of %s", name, member, s.program), func() bool {
		return s.scrape(member)[name].value > 0
	})
}

// sample is the value of a series. For a histogram, it is the number of observations.
type sample struct {
	metric string
	gauge  bool
	value  float64
}

// samples are the samples of a member by their series, such as etcd_network_active_peers{Local="m0",Remote="m1"}.
type samples map[string]sample

// scraper does not ask for compression, which would take much of the test's processor time.
var scraper = &http.Client{Transport: &http.Transport{DisableCompression: true}}

// scrape returns the metrics of a member, or nil if it does not answer. It records their shapes.
func (s *side) scrape(member int) samples {
	resp, err := scraper.Get(s.cluster.Members[member].ClientURL + "/metrics")
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	check(s.t, err)
	found := samples{}
	for name, f := range families {
		if shape := shapeOf(f); len(shape) > len(s.shapes[name]) {
			s.shapes[name] = shape
		}
		for _, m := range f.GetMetric() {
			value := m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
			found[name+s.labelsOf(m)] = sample{name, f.GetType() == dto.MetricType_GAUGE, value}
			if value > 0 && f.GetType() != dto.MetricType_GAUGE {
				s.used[name] = true
			}
			if h := m.GetHistogram(); h != nil && !isDuration(name) {
				found[name+"_sum"+s.labelsOf(m)] = sample{name, false, h.GetSampleSum()}
			}
		}
	}
	return found
}

func isDuration(name string) bool { return strings.HasSuffix(name, "seconds") }

// labelsOf returns the labels of a series, with the names of members instead of their IDs.
func (s *side) labelsOf(m *dto.Metric) string {
	var labels []string
	for _, l := range m.GetLabel() {
		value := l.GetValue()
		if name, isID := s.names[value]; isID {
			value = name
		}
		labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), value))
	}
	if labels == nil {
		return ""
	}
	return "{" + strings.Join(labels, ",") + "}"
}

// observation contains the metrics of the running members, and the lines that they have logged since the last one.
type observation struct {
	before, now map[int]samples
	lines       []line
	read        map[int]int // the bytes of each log that have been read
}

func (s *side) observe() observation {
	o := observation{before: s.last.now, now: map[int]samples{}, read: map[int]int{}}
	maps.Copy(o.read, s.last.read)
	for i := range s.cluster.Members {
		if !s.down[i] {
			if o.now[i] = s.scrape(i); o.now[i] == nil {
				s.t.Fatalf("m%d of %s does not serve its metrics", i, s.program)
			}
		}
		lines, size := readLines(s.t, s.logs[i], o.read[i])
		o.lines = append(o.lines, lines...)
		o.read[i] = size
	}
	return o
}

// accept makes an observation the basis of the next one.
func (s *side) accept(o observation) {
	s.last = o
	s.lines = append(s.lines, o.lines...)
}
