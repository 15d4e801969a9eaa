package metrics

import (
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
)

type grpcMetrics struct {
	started, handled, msgReceived, msgSent *counterTable
	seconds                                *prometheus.HistogramVec // nil without --metrics=extensive
	clientRequests                         *prometheus.CounterVec

	methods cache[method, *methodMetrics]
	byName  cache[string, *methodMetrics] // the first method that was used under each name
	results cache[result, prometheus.Counter]
	clients cache[client, prometheus.Counter]

	declared []method
	declare  sync.Once // creates the metrics of the declared methods
}

type method struct{ kind, service, name string }

type result struct {
	method
	code codes.Code
}

type client struct{ kind, version string }

// methodMetrics contains the metrics of one method.
type methodMetrics struct {
	method
	started, received, sent prometheus.Counter
	succeeded               prometheus.Counter
	seconds                 prometheus.Observer // nil without --metrics=extensive
}

func (g *grpcMetrics) register(r registrar, extensive bool) {
	labels := []string{"grpc_method", "grpc_service", "grpc_type"}
	g.started = r.counterTable("grpc_server_started_total", "Calls that began.", labels...)
	g.handled = r.counterTable("grpc_server_handled_total", "Calls that ended, by code.",
		slices.Concat([]string{"grpc_code"}, labels)...)
	g.msgReceived = r.counterTable("grpc_server_msg_received_total", "Messages received.", labels...)
	g.msgSent = r.counterTable("grpc_server_msg_sent_total", "Messages sent.", labels...)
	if extensive {
		g.seconds = r.histograms("grpc_server_handling_seconds", "How long calls take.", prometheus.DefBuckets, "grpc_type", "grpc_service", "grpc_method")
	}
	g.clientRequests = r.counters("etcd_server_client_requests_total", "Calls by the version of the client.", "type", "client_api_version")
}

func (g *grpcMetrics) tables() []*counterTable {
	return []*counterTable{g.handled, g.msgReceived, g.msgSent, g.started}
}

// DeclareMethod lets the metrics of a method appear with the value 0 before its first call. kind is "unary", "client_stream",
// "server_stream" or "bidi_stream". DeclareMethod must be called before the first scrape.
func (g *grpcMetrics) DeclareMethod(kind, service, name string) {
	g.declared = append(g.declared, method{kind, service, name})
}

// createDeclared creates the metrics of the declared methods. It is called at the first scrape, and not at the start of the member, where
// it would account for a tenth of the start time.
func (g *grpcMetrics) createDeclared() {
	for _, m := range g.declared {
		g.methods.get(m, g.newMethod)
		// Prometheus would miss the first failure of a method if the counter began with it.
		for code := codes.OK; code <= codes.Unauthenticated; code++ {
			g.handled.with(code.String(), m.name, m.service, m.kind)
		}
	}
}

// method returns the metrics of a method. Each call needs them four times. The name alone nearly always identifies the method, and is
// much cheaper to look up than all three labels.
func (g *grpcMetrics) method(kind, service, name string) *methodMetrics {
	m := method{kind, service, name}
	if of := g.byName.get(name, func(string) *methodMetrics { return g.methods.get(m, g.newMethod) }); of.method == m {
		return of
	}
	return g.methods.get(m, g.newMethod)
}

func (g *grpcMetrics) newMethod(m method) *methodMetrics {
	of := &methodMetrics{
		method:    m,
		started:   g.started.with(m.name, m.service, m.kind),
		received:  g.msgReceived.with(m.name, m.service, m.kind),
		sent:      g.msgSent.with(m.name, m.service, m.kind),
		succeeded: g.result(m, codes.OK),
	}
	if g.seconds != nil {
		of.seconds = g.seconds.WithLabelValues(m.kind, m.service, m.name)
	}
	return of
}

func (g *grpcMetrics) result(m method, code codes.Code) prometheus.Counter {
	return g.results.get(result{m, code}, func(r result) prometheus.Counter {
		return g.handled.with(r.code.String(), r.name, r.service, r.kind)
	})
}

// CallStarted is called at the start of each call.
func (g *grpcMetrics) CallStarted(kind, service, name string) {
	g.method(kind, service, name).started.Inc()
}

// CallHandled is called at the end of each call. The duration took is used only with --metrics=extensive.
func (g *grpcMetrics) CallHandled(kind, service, name string, code codes.Code, took time.Duration) {
	of := g.method(kind, service, name)
	if code == codes.OK {
		of.succeeded.Inc()
	} else {
		g.result(of.method, code).Inc()
	}
	if of.seconds != nil {
		of.seconds.Observe(took.Seconds())
	}
}

func (g *grpcMetrics) MessageReceived(kind, service, name string) {
	g.method(kind, service, name).received.Inc()
}

func (g *grpcMetrics) MessageSent(kind, service, name string) {
	g.method(kind, service, name).sent.Inc()
}

// ClientRequest counts calls by the API version in the client's metadata. The number of different versions is limited, because clients can
// send any text.
func (g *grpcMetrics) ClientRequest(kind, version string) {
	const distinct = 64
	if m := g.clients.current.Load(); m != nil && len(*m) >= distinct {
		if _, known := (*m)[client{kind, version}]; !known {
			version = "other"
		}
	}
	g.clients.get(client{kind, version}, func(c client) prometheus.Counter {
		return g.clientRequests.WithLabelValues(c.kind, c.version)
	}).Inc()
}
