package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// maintenanceMetrics contains the metrics of maintenance tasks.
type maintenanceMetrics struct {
	running *prometheus.GaugeVec   // 1 while a task of this kind runs on this member
	phase   *prometheus.GaugeVec   // progress and total of the current phase
	tasks   *prometheus.CounterVec // tasks that ended on this member, by result
	took    *prometheus.HistogramVec
}

func (m *maintenanceMetrics) register(r registrar) {
	m.running = r.gauges("upkeep_maintenance_running", "Whether this member is at a task of the kind.", "kind")
	m.phase = r.gauges("upkeep_maintenance_progress", "What is done of the current phase, and its total.", "kind", "phase", "of")
	m.tasks = r.counters("upkeep_maintenance_tasks_total",
		"Tasks that ended on this member, or that it abandoned as the leader.", "kind", "result")
	m.took = r.histograms("upkeep_maintenance_task_seconds", "How long tasks of this member took.", doubling(0.01, 20), "kind")
}

// TaskKind creates the counters for failed and abandoned tasks of a kind. Prometheus computes the increase of a
// counter from at least two values, so it would miss the first failure if the counter began with it.
func (m *maintenanceMetrics) TaskKind(kind string) {
	m.tasks.WithLabelValues(kind, "failed")
	m.tasks.WithLabelValues(kind, "abandoned")
}

// TaskAbandoned is called on the leader when it has closed a task whose member cannot report its end.
func (m *maintenanceMetrics) TaskAbandoned(kind string) {
	m.tasks.WithLabelValues(kind, "abandoned").Inc()
}

// TaskStarted is called when a maintenance task starts.
func (m *maintenanceMetrics) TaskStarted(kind string) { m.running.WithLabelValues(kind).Set(1) }

// TaskProgress is called when a maintenance task reports its progress.
func (m *maintenanceMetrics) TaskProgress(kind, phase string, done, total int64) {
	m.phase.WithLabelValues(kind, phase, "done").Set(float64(done))
	m.phase.WithLabelValues(kind, phase, "total").Set(float64(total))
}

// TaskEnded is called when a maintenance task ends.
func (m *maintenanceMetrics) TaskEnded(kind, result string, took time.Duration) {
	m.running.WithLabelValues(kind).Set(0)
	m.phase.DeletePartialMatch(prometheus.Labels{"kind": kind})
	m.tasks.WithLabelValues(kind, result).Inc()
	m.took.WithLabelValues(kind).Observe(took.Seconds())
}
