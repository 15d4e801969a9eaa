package metrics

import (
	"bytes"
	"slices"
	"strconv"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
)

// counterTable is a family with so many counters that their values bypass the registry. At each scrape, it would
// validate and sort all their labels again, which takes longer than sending them. A table stays sorted instead,
// and keeps the text of its labels.
// BenchmarkScrape shows the gain.
type counterTable struct {
	name, help string
	counters   *prometheus.CounterVec

	mu   sync.Mutex // guards rows and head
	rows []counterRow
	head []byte // the comments before the first row in the text format; set together with the start of a row
}

type counterRow struct {
	labels  []string
	counter prometheus.Counter
	start   []byte // the line in the text format, up to the value; nil until it is first needed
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
		t.rows = slices.Insert(t.rows, i, counterRow{labels: labels, counter: t.counters.WithLabelValues(labels...)})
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
	return append(families, t.family(metrics...))
}

func (t *counterTable) family(metrics ...*dto.Metric) *dto.MetricFamily {
	return &dto.MetricFamily{Name: &t.name, Help: &t.help, Type: dto.MetricType_COUNTER.Enum(), Metric: metrics}
}

// appendText appends the same text as expfmt would write for the family of appendTo.
func (t *counterTable) appendText(text []byte) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	var value dto.Metric
	for i := range t.rows {
		row := &t.rows[i]
		_ = row.counter.Write(&value) // fails only for an unknown type of metric
		if row.start == nil {
			t.head, row.start = textBefore(t.family(&value))
		}
		if i == 0 {
			text = append(text, t.head...)
		}
		text = append(strconv.AppendFloat(append(text, row.start...), value.Counter.GetValue(), 'g', -1, 64), '\n')
	}
	return text
}

// textBefore returns the text of a family with one counter: its comments, and the line of the counter up to the value.
func textBefore(family *dto.MetricFamily) (comments, start []byte) {
	var out bytes.Buffer
	_, _ = expfmt.MetricFamilyToText(&out, family) // fails only for a family without a name or a counter
	text := out.Bytes()[:bytes.LastIndexByte(out.Bytes(), ' ')+1]
	line := bytes.LastIndexByte(text, '\n') + 1
	return text[:line], bytes.Clone(text[line:])
}
