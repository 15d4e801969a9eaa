package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type serverMetrics struct {
	id, version, goVersion, featureEnabled, clusterVersion *prometheus.GaugeVec

	leaderChanges                      prometheus.Counter
	heartbeatFailures                  prometheus.Counter
	proposalsPending                   prometheus.Gauge
	proposalsFailed                    prometheus.Counter
	slowApplies                        prometheus.Counter
	slowReadIndexes, failedReadIndexes prometheus.Counter
	applyingSnapshot                   prometheus.Gauge
	promotions                         prometheus.Counter
	failedPromotions                   *prometheus.CounterVec
	healthSuccess, healthFailures      prometheus.Counter
	healthCheck                        *prometheus.GaugeVec
	healthChecks                       *prometheus.CounterVec
	alarms                             *prometheus.GaugeVec

	requestSeconds *prometheus.HistogramVec
	applySeconds   *prometheus.HistogramVec
	rangeSeconds   *prometheus.HistogramVec
	requests       cache[outcome, prometheus.Observer]
	applies        cache[outcome, prometheus.Observer]
	ranges         cache[bool, prometheus.Observer]
}

// outcome is a type of request and whether the request succeeded.
type outcome struct {
	kind    string
	success bool
}

func (s *serverMetrics) register(r registrar) {
	s.id = r.gauges("etcd_server_id", "The member's ID in hexadecimal, as a label of 1.", "server_id")
	s.version = r.gauges("etcd_server_version", "The API version served, as a label of 1.", "server_version")
	s.goVersion = r.gauges("etcd_server_go_version", "The Go version of the program, as a label of 1.", "server_go_version")
	s.featureEnabled = r.gauges("etcd_server_feature_enabled", "Whether a feature gate is on.", "name", "stage")
	s.clusterVersion = r.gauges("etcd_cluster_version", "The version all members agreed on, as a label of 1.", "cluster_version")
	s.leaderChanges = r.counter("etcd_server_leader_changes_seen_total", "Times a leader was elected.")
	s.heartbeatFailures = r.counter("etcd_server_heartbeat_send_failures_total", "Heartbeats that the leader sent late, probably because of a slow disk.")
	s.proposalsPending = r.gauge("etcd_server_proposals_pending", "Proposals that wait to be applied.")
	s.proposalsFailed = r.counter("etcd_server_proposals_failed_total", "Proposals that failed.")
	s.slowApplies = r.counter("etcd_server_slow_apply_total",
		"Reads and commands that took longer than --warning-apply-duration.")
	s.slowReadIndexes = r.counter("etcd_server_slow_read_indexes_total", "Requests for a read index that timed out.")
	s.failedReadIndexes = r.counter("etcd_server_read_indexes_failed_total", "Read-index rounds that failed.")
	s.applyingSnapshot = r.gauge("etcd_server_snapshot_apply_in_progress_total", "1 while a received snapshot is installed.")
	s.promotions = r.counter("etcd_server_learner_promote_successes", "Learners promoted while this member was the leader.")
	s.failedPromotions = r.counters("etcd_server_learner_promote_failures", "Promotions that failed while this member was the leader.", "Reason")
	s.healthSuccess = r.counter("etcd_server_health_success", "Health checks that succeeded.")
	s.healthFailures = r.counter("etcd_server_health_failures", "Health checks that failed.")
	s.healthCheck = r.gauges("etcd_server_healthcheck", "Last result of a check of /livez or /readyz, 1 for success.", "type", "name")
	s.healthChecks = r.counters("etcd_server_healthchecks_total", "Results of the checks of /livez and /readyz.", "type", "name", "status")
	s.alarms = r.gauges("etcd_debugging_server_alarms", "Alarms that are raised.", "server_id", "alarm_type")
	s.requestSeconds = r.histograms("etcd_server_request_duration_seconds", "How long requests take.", doubling(0.001, 14), "type", "success")
	s.applySeconds = r.histograms("etcd_server_apply_duration_seconds", "How long requests take to apply.", doubling(0.0001, 20), "version", "op", "success")
	s.rangeSeconds = r.histograms("etcd_server_range_duration_seconds", "How long ranges take.", doubling(0.0001, 20), "success")
}

// LeaderChanged is called with the IDs of the previous and the new leader. 0 means no leader. Only the election of a new leader is counted,
// not the loss of one.
func (s *serverMetrics) LeaderChanged(from, to uint64) {
	if to != 0 && from != to {
		s.leaderChanges.Inc()
	}
}

// HeartbeatSent is called after each round of heartbeats. late reports whether the round was sent too late.
func (s *serverMetrics) HeartbeatSent(late bool) {
	if late {
		s.heartbeatFailures.Inc()
	}
}

func (s *serverMetrics) ProposalsPending(n int) { s.proposalsPending.Set(float64(n)) }
func (s *serverMetrics) ProposalFailed()        { s.proposalsFailed.Inc() }
func (s *serverMetrics) SlowApply()             { s.slowApplies.Inc() }
func (s *serverMetrics) ReadIndexSlow()         { s.slowReadIndexes.Inc() }
func (s *serverMetrics) ReadIndexFailed()       { s.failedReadIndexes.Inc() }

// SnapshotApplying is called with true when the installation of a received snapshot begins, and with false when it ends.
func (s *serverMetrics) SnapshotApplying(active bool) { s.applyingSnapshot.Set(oneIf(active)) }

// LearnerPromoted is called on the leader after each attempt to promote a learner. reason is "" if it succeeded.
func (s *serverMetrics) LearnerPromoted(reason string) {
	if reason == "" {
		s.promotions.Inc()
		return
	}
	s.failedPromotions.WithLabelValues(reason).Inc()
}

// HealthChecked is called with the result of each request to /health.
func (s *serverMetrics) HealthChecked(healthy bool) {
	if healthy {
		s.healthSuccess.Inc()
	} else {
		s.healthFailures.Inc()
	}
}

// CheckDone is called with the result of each health check. endpoint is "livez" or "readyz".
func (s *serverMetrics) CheckDone(endpoint, check string, ok bool) {
	status := "error"
	if ok {
		status = "success"
	}
	s.healthCheck.WithLabelValues(endpoint, check).Set(oneIf(ok))
	s.healthChecks.WithLabelValues(endpoint, check, status).Inc()
}

// SetClusterVersion sets the version of the cluster, such as 3.7.
func (s *serverMetrics) SetClusterVersion(version string) {
	s.clusterVersion.Reset()
	s.clusterVersion.WithLabelValues(version).Set(1)
}

// AlarmChanged is called when an alarm is raised or lowered. kind is for example NOSPACE.
func (s *serverMetrics) AlarmChanged(member uint64, kind string, raised bool) {
	s.alarms.WithLabelValues(memberLabel(member), kind).Set(oneIf(raised))
}

// ForgetAlarms removes the metrics of all alarms. It is called after the state was loaded or replaced.
func (s *serverMetrics) ForgetAlarms() { s.alarms.Reset() }

// RequestDone is called after each request. kind is Range, ReadonlyTxn, or the name of the replicated command: Put, DeleteRange, Txn,
// Compaction, LeaseGrant, ...
func (s *serverMetrics) RequestDone(kind string, success bool, took time.Duration) {
	s.requests.get(outcome{kind, success}, func(o outcome) prometheus.Observer {
		return s.requestSeconds.WithLabelValues(o.kind, strconv.FormatBool(o.success))
	}).Observe(took.Seconds())
}

// Applied is called after each applied command.
func (s *serverMetrics) Applied(kind string, success bool, took time.Duration) {
	s.applies.get(outcome{kind, success}, func(o outcome) prometheus.Observer {
		return s.applySeconds.WithLabelValues("v3", o.kind, strconv.FormatBool(o.success))
	}).Observe(took.Seconds())
}

// RangeDone is called after each read of a range outside of a transaction.
func (s *serverMetrics) RangeDone(success bool, took time.Duration) {
	s.ranges.get(success, func(success bool) prometheus.Observer {
		return s.rangeSeconds.WithLabelValues(strconv.FormatBool(success))
	}).Observe(took.Seconds())
}
