package metrics

import "github.com/prometheus/client_golang/prometheus"

// Limit describes one limit of a prefix or a user, and its current use. Either Prefix or User is empty.
type Limit struct {
	Prefix, User             string // the labels, in valid UTF-8
	Bytes, MaxBytes          int64  // a maximum of 0 means no limit
	Keys, MaxKeys            int64
	Waiting, Waited, Refused int64 // requests to this member
}

// limitMetrics collects the metrics of all limits at each scrape. So prefixes and users without a limit have no series.
type limitMetrics struct {
	limits                   func() []Limit
	bytes, maxBytes          *prometheus.Desc
	keys, maxKeys            *prometheus.Desc
	waiting, waited, refused *prometheus.Desc
}

func newLimitMetrics(limits func() []Limit) *limitMetrics {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"prefix", "user"}, nil)
	}
	return &limitMetrics{
		limits:   limits,
		bytes:    desc("upkeep_limit_bytes", "Length of the keys and their current values under a limited prefix."),
		maxBytes: desc("upkeep_limit_max_bytes", "The limit for upkeep_limit_bytes."),
		keys:     desc("upkeep_limit_keys", "Keys under a limited prefix."),
		maxKeys:  desc("upkeep_limit_max_keys", "The limit for upkeep_limit_keys."),
		waiting:  desc("upkeep_limit_waiting_requests", "Requests that wait for their turn because of a limit."),
		waited:   desc("upkeep_limit_waited_requests_total", "Requests that had to wait because of a limit."),
		refused:  desc("upkeep_limit_refused_requests_total", "Requests that were refused because of a limit."),
	}
}

func (m *limitMetrics) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.bytes, m.maxBytes, m.keys, m.maxKeys, m.waiting, m.waited, m.refused} {
		to <- d
	}
}

func (m *limitMetrics) Collect(to chan<- prometheus.Metric) {
	for _, l := range m.limits() {
		send := func(d *prometheus.Desc, kind prometheus.ValueType, value int64) {
			metric, err := prometheus.NewConstMetric(d, kind, float64(value), l.Prefix, l.User)
			if err != nil {
				metric = prometheus.NewInvalidMetric(d, err)
			}
			to <- metric
		}
		if l.MaxBytes > 0 || l.MaxKeys > 0 {
			send(m.bytes, prometheus.GaugeValue, l.Bytes)
			send(m.keys, prometheus.GaugeValue, l.Keys)
		}
		if l.MaxBytes > 0 {
			send(m.maxBytes, prometheus.GaugeValue, l.MaxBytes)
		}
		if l.MaxKeys > 0 {
			send(m.maxKeys, prometheus.GaugeValue, l.MaxKeys)
		}
		send(m.waiting, prometheus.GaugeValue, l.Waiting)
		send(m.waited, prometheus.CounterValue, l.Waited)
		send(m.refused, prometheus.CounterValue, l.Refused)
	}
}
