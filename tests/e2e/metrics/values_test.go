package metrics

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Every series must change by the same amount on both sides, except for those that the following lists name.
var (
	// notCompared matches the metrics of the Go runtime and the process, and those that only one program has.
	notCompared = regexp.MustCompile(
		`^(go|process|os_fd|promhttp|upkeep|etcd_debugging_store|etcd_grpc_proxy|` +
			`etcd_debugging_snap_save_marshalling)_`)

	// byDesign lists the metrics that change differently in any scenario. docs/metrics.md must give the reason.
	byDesign = []string{
		"etcd_disk_wal_fsync_duration_seconds", "etcd_disk_wal_write_duration_seconds",
		"etcd_disk_wal_write_bytes_total",
		"etcd_disk_backend_commit_duration_seconds", "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
		"etcd_debugging_disk_backend_commit_spill_duration_seconds",
		"etcd_debugging_disk_backend_commit_write_duration_seconds", "etcd_mvcc_db_open_read_transactions",
		"etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
		"etcd_snap_fsync_duration_seconds", "etcd_debugging_snap_save_total_duration_seconds",
		"etcd_network_peer_sent_bytes_total", "etcd_network_peer_received_bytes_total",
		"etcd_network_peer_round_trip_time_seconds",
	}

	// incidental lists the metrics that count late or repeated attempts, which a busy machine causes at random.
	incidental = []string{
		"etcd_server_heartbeat_send_failures_total", "etcd_server_slow_read_indexes_total",
		"etcd_network_snapshot_send_failures", "etcd_network_snapshot_receive_failures",
		"etcd_network_peer_received_failures_total",
	}

	// ofOutages matches the metrics that count attempts to reach a member. They are compared only while all members
	// run.
	ofOutages = regexp.MustCompile(
		`^etcd_(network_(peer_sent_failures|disconnected_peers|snapshot_send)|disk_backend_snapshot)_`)

	// ofMembers matches the series of the commands that members propose for themselves.
	ofMembers = regexp.MustCompile(`(op|type)="(Maintenance|RetentionSample|ClusterMemberAttrSet|ClusterVersionSet)"`)
)

// tolerated reports whether the series of a metric are close enough. own is the number
// of commands that the members have proposed for themselves.
func tolerated(metric string, ours, theirs change, own float64) bool {
	near := func(a, b, share, amount float64) bool { return math.Abs(a-b) <= share*math.Abs(b)+amount }
	switch metric {
	case "etcd_network_client_grpc_sent_bytes_total", "etcd_network_client_grpc_received_bytes_total":
		return near(ours.by, theirs.by, 0.25, 4) // the IDs in the messages are random, and so are their lengths
	case "etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes":
		return near(ours.to, theirs.to, 0.25, 128<<10) // which pages are free depends on the moments of commits
	case "etcd_debugging_mvcc_db_compaction_last":
		return near(ours.to, theirs.to, 0, 600) // a time
	case "etcd_server_proposals_committed_total", "etcd_server_proposals_applied_total", "etcd_server_slow_apply_total":
		return near(ours.by, theirs.by, 0, own)
	}
	return ours.by == theirs.by
}

// change is the change of a series, and its new value.
type change struct {
	metric string
	by, to float64
}

var memberName = regexp.MustCompile(`"m\d"`)

// changes returns the changes on the members that have run since the last observation. If summed is set, it adds up
// the changes of all members, and lets them begin at 0, because the sides may have lost different members.
func changes(o observation, summed bool) map[string]change {
	all := map[string]change{}
	for i, before := range o.before {
		for name, s := range o.now[i] {
			by := s.value - before[name].value
			if !summed {
				all[fmt.Sprintf("%s on m%d", name, i)] = change{s.metric, by, s.value}
				continue
			}
			key := memberName.ReplaceAllString(name, `"…"`)
			by += all[key].by
			all[key] = change{s.metric, by, by}
		}
	}
	return all
}

func compareChanges(ours, theirs observation, s scenario) (differences []string) {
	our, their := changes(ours, s.anyLeader), changes(theirs, s.anyLeader)
	all := maps.Clone(our)
	maps.Copy(all, their)
	own := 0.0
	for name, c := range all {
		if c.metric == "etcd_server_apply_duration_seconds" && ofMembers.MatchString(name) {
			own += our[name].by + their[name].by
		}
	}
	skipped := slices.Concat(byDesign, incidental, s.differs)
	for name, c := range all {
		a, b := our[name], their[name]
		switch {
		case tolerated(c.metric, a, b, own), slices.Contains(skipped, c.metric):
		case notCompared.MatchString(name), ofMembers.MatchString(name), s.outage && ofOutages.MatchString(name):
		default:
			const form = "%s changes by %+g to %g, in etcd by %+g to %g"
			differences = append(differences, fmt.Sprintf(form, name, a.by, a.to, b.by, b.to))
		}
	}
	return differences
}

// compareStarts checks that each series of a new member of etcd exists, and that gauges have the same values. Upkeep
// may have further series. Counters are not compared, because they include the calls that have waited for the start.
func compareStarts(ours, theirs observation) (differences []string) {
	const ownEntries = 100
	for i, all := range theirs.now {
		for name, their := range all {
			our, found := ours.now[i][name]
			a, b := change{by: our.value, to: our.value}, change{by: their.value, to: their.value}
			switch {
			case notCompared.MatchString(name), ofMembers.MatchString(name), ofOutages.MatchString(name):
			case slices.Contains(incidental, their.metric) && strings.Contains(name, "{"):
			case strings.Contains(name, `success="false"`): // of a call that has waited for the start in vain
			case strings.Contains(name, `From="0"`): // the heartbeats of etcd's connections name no sender
			case !found:
				differences = append(differences, fmt.Sprintf("%.60s is missing on m%d", name, i))
			case their.gauge && !slices.Contains(byDesign, their.metric) && !tolerated(their.metric, a, b, ownEntries):
				differences = append(differences, fmt.Sprintf("%s is %g on m%d, in etcd %g", name, a.to, i, b.to))
			}
		}
	}
	return differences
}

// compareUse checks that each metric that has counted something in etcd has also done so in Upkeep. This covers the
// metrics whose changes are not compared.
func (p *pair) compareUse() {
	p.settle("the whole run", func(_, _ observation) (differences []string) {
		for metric := range p.etcd.used {
			if !p.upkeep.used[metric] && !notCompared.MatchString(metric) && !slices.Contains(incidental, metric) {
				differences = append(differences, metric+" has counted nothing")
			}
		}
		return differences
	})
}

// TestReasons checks that the manual has a reason for each metric that may change differently.
func TestReasons(t *testing.T) {
	reasons := table(t, "Metrics with another meaning")
	metrics := slices.Clone(byDesign)
	for _, s := range scenariosOfCluster() {
		metrics = append(metrics, s.differs...)
	}
	for _, metric := range metrics {
		matches := func(pattern string) bool {
			return regexp.MustCompile("^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(metric)
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(reasons)), matches) {
			t.Errorf("docs/metrics.md does not say why %s differs", metric)
		}
	}
}
