package metrics

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// Metrics contains all metrics of one server. Its methods are safe for concurrent use.
type Metrics struct {
	registry *prometheus.Registry
	member   atomic.Pointer[string] // ID of this member in hexadecimal, for the label Local
	texts    sync.Pool              // of *[]byte, for writeTables

	serverMetrics
	networkMetrics
	diskMetrics
	mvccMetrics
	grpcMetrics
	upkeepMetrics
	maintenanceMetrics
	backupMetrics
}

// New returns the metrics of one server, and registers them in a registry. If extensive is true, they include the histograms for
// --metrics=extensive.
func New(registry *prometheus.Registry, extensive bool) *Metrics {
	m := &Metrics{registry: registry}
	none := ""
	m.member.Store(&none)
	r := registrar{registry}
	m.serverMetrics.register(r)
	m.networkMetrics.register(r)
	m.diskMetrics.register(r)
	m.mvccMetrics.register(r)
	m.grpcMetrics.register(r, extensive)
	m.upkeepMetrics.register(r)
	m.maintenanceMetrics.register(r)
	m.backupMetrics.register(r)
	registerProcess(r)
	return m
}

// Handler returns a handler that serves the metrics in Prometheus' text format. It also counts its own scrapes.
//
// All alerts depend on this page, so a faulty series is only left out, and counted as an error of the handler.
func (m *Metrics) Handler() http.Handler {
	options := promhttp.HandlerOpts{Registry: m.registry, ErrorHandling: promhttp.ContinueOnError}
	options.DisableCompression = true // its level of gzip would take almost half of the time of a scrape
	whole := promhttp.HandlerFor(prometheus.GathererFunc(m.gather), options)
	withoutTables := promhttp.HandlerFor(m.registry, options)
	plain := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.declare.Do(m.createDeclared)
		format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
		if format.FormatType() != expfmt.TypeTextPlain || r.URL.RawQuery != "" { // a query may select families
			whole.ServeHTTP(w, r)
			return
		}
		withoutTables.ServeHTTP(w, r)
		m.writeTables(w)
	})
	compress, err := gzhttp.NewWrapper(gzhttp.EnableZstd(false), gzhttp.CompressionLevel(gzip.BestSpeed))
	if err != nil {
		panic("metrics: " + err.Error()) // the options are constant
	}
	return compress(promhttp.InstrumentMetricHandler(m.registry, plain))
}

// writeTables writes the tables in the text format, which allows families in any order.
func (m *Metrics) writeTables(w http.ResponseWriter) {
	text, ok := m.texts.Get().(*[]byte)
	if !ok {
		text = new([]byte)
	}
	defer m.texts.Put(text)
	*text = (*text)[:0]
	for _, table := range m.tables() {
		*text = table.appendText(*text)
	}
	_, _ = w.Write(*text) // an error means that the client has disconnected
}

func (m *Metrics) gather() ([]*dto.MetricFamily, error) {
	m.declare.Do(m.createDeclared)
	families, err := m.registry.Gather()
	for _, table := range m.tables() {
		families = table.appendTo(families)
	}
	slices.SortFunc(families, func(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) })
	return families, err
}

// Identity contains the values of labels that identify a server.
type Identity struct {
	MemberID uint64
	Version  string // of the API served, such as 3.7.3
	Gates    []Gate
}

// Gate is a feature gate.
type Gate struct {
	Name    string
	Stage   string // ALPHA or BETA
	Enabled bool
}

// Identify sets the metrics that identify the server. It must be called before the state is loaded, because the
// metrics of peers have the member ID as a label.
func (m *Metrics) Identify(who Identity) {
	id := memberLabel(who.MemberID)
	m.member.Store(&id)
	m.id.WithLabelValues(id).Set(1)
	m.version.WithLabelValues(who.Version).Set(1)
	m.goVersion.WithLabelValues(runtime.Version()).Set(1)
	for _, gate := range who.Gates {
		m.featureEnabled.WithLabelValues(gate.Name, gate.Stage).Set(oneIf(gate.Enabled))
	}
}

func memberLabel(id uint64) string { return fmt.Sprintf("%x", id) }

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func registerProcess(r registrar) {
	r.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	r.gaugeFunc("os_fd_used", "File descriptors in use.", func() float64 { return float64(usedDescriptors()) })
	r.gaugeFunc("os_fd_limit", "File descriptors that may be in use.", func() float64 { return float64(DescriptorLimit()) })
}

// registrar creates metrics and registers them. Callers pass the full name of each metric, so that a search of the source code finds it.
type registrar struct{ registry *prometheus.Registry }

func (r registrar) counter(name, help string) prometheus.Counter {
	return promauto.With(r.registry).NewCounter(prometheus.CounterOpts{Name: name, Help: help})
}

func (r registrar) counters(name, help string, labels ...string) *prometheus.CounterVec {
	return promauto.With(r.registry).NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

func (r registrar) gauge(name, help string) prometheus.Gauge {
	return promauto.With(r.registry).NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
}

func (r registrar) gauges(name, help string, labels ...string) *prometheus.GaugeVec {
	return promauto.With(r.registry).NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
}

func (r registrar) gaugeFunc(name, help string, value func() float64) {
	r.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

func (r registrar) counterFunc(name, help string, value func() float64) {
	r.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value))
}

func (r registrar) histogram(name, help string, buckets []float64) prometheus.Histogram {
	return promauto.With(r.registry).NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets})
}

func (r registrar) histograms(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return promauto.With(r.registry).NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
}

// doubling returns the bounds of n buckets: start, 2*start, 4*start, ...
func doubling(start float64, n int) []float64 { return prometheus.ExponentialBuckets(start, 2, n) }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
