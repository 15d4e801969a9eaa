package metrics

import (
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// counterTable is a family with so many counters that their values bypass the registry. At each scrape, it would
// validate and sort all their labels again, which takes longer than sending them. A table stays sorted instead.
type counterTable struct {
	name, help string
	counters   *prometheus.CounterVec

	mu   sync.Mutex // guards rows
	rows []counterRow
}

type counterRow struct {
	labels  []string
	counter prometheus.Counter
}

func (r registrar) counterTable(name, help string, labels ...string) *counterTable {
	counters := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	t := &counterTable{name: name, help: help, counters: counters}
	r.registry.MustRegister(t)
	return t
}

// Describe lets the registry know the name and the labels of the table, like those of any other family.
func (t *counterTable) Describe(descriptions chan<- *prometheus.Desc) {
	t.counters.Describe(descriptions)
}

// Collect gives the registry no values; see appendTo.
func (t *counterTable) Collect(chan<- prometheus.Metric) {}

// with returns the counter with these values of the labels, and creates it if necessary.
func (t *counterTable) with(labels ...string) prometheus.Counter {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, found := slices.BinarySearchFunc(t.rows, labels, func(r counterRow, labels []string) int {
		return slices.Compare(r.labels, labels)
	})
	if !found {
		t.rows = slices.Insert(t.rows, i, counterRow{labels, t.counters.WithLabelValues(labels...)})
	}
	return t.rows[i].counter
}

// appendTo appends the current values to families, unless the table is empty.
func (t *counterTable) appendTo(families []*dto.MetricFamily) []*dto.MetricFamily {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.rows) == 0 {
		return families
	}
	values, metrics := make([]dto.Metric, len(t.rows)), make([]*dto.Metric, len(t.rows))
	for i, row := range t.rows {
		metrics[i] = &values[i]
		_ = row.counter.Write(metrics[i]) // fails only for an unknown type of metric
	}
	kind := dto.MetricType_COUNTER
	return append(families, &dto.MetricFamily{Name: &t.name, Help: &t.help, Type: &kind, Metric: metrics})
}
