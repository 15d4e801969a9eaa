package monitoring

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// incident is something that happens to a cluster in virtual time.
type incident struct {
	name    string
	options []cluster.Option
	play    func(*testing.T, *cluster.Cluster)
	// fires names the alerts that must fire, without the prefix Upkeep. If there are none, no alert may fire.
	fires    []string
	interval int // between two scrapes, in minutes [1]
}

// alertsForEtcd returns alerts of the kinds that public collections have for etcd, with limits that are at least as
// strict.
func alertsForEtcd() []alert {
	const (
		codes  = "Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"
		failed = `grpc_server_handled_total{grpc_service=~"etcd.*", grpc_code=~"` + codes + `"}`
		calls  = `grpc_server_handling_seconds_bucket{grpc_type="unary", grpc_method!="Defragment"}`
	)
	return []alert{
		{Alert: "failed proposals", Expr: `increase(etcd_server_proposals_failed_total[1h]) > 0`},
		{Alert: "failed calls", Expr: `increase(` + failed + `[5m]) > 0`},
		{Alert: "slow calls", Expr: `histogram_quantile(0.99, rate(` + calls + `[5m])) > 0.15`},
		{Alert: "slow applies", Expr: `increase(etcd_server_slow_apply_total[5m]) > 0`},
		{Alert: "changes of the leader", Expr: `increase(etcd_server_leader_changes_seen_total[10m]) > 2`},
		{Alert: "members down", Expr: `rate(etcd_network_peer_sent_failures_total[2m]) > 0.01`, For: "3m"},
	}
}

// TestAlertsOnMembers evaluates the alerts on the metrics that members emit during incidents. An alert fires if its
// condition holds for as long as the rule requires.
func TestAlertsOnMembers(t *testing.T) {
	longrun.Only(t)
	ours := alerts(t)
	rules := slices.Concat(ours, alertsForEtcd())
	for _, in := range incidents(t) {
		ours = slices.DeleteFunc(ours, func(a alert) bool {
			return slices.Contains(in.fires, strings.TrimPrefix(a.Alert, "Upkeep"))
		})
		t.Run(in.name, func(t *testing.T) {
			watched := slices.DeleteFunc(slices.Clone(rules), func(a alert) bool {
				return in.fires != nil && !slices.Contains(in.fires, strings.TrimPrefix(a.Alert, "Upkeep"))
			})
			var series []string
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, append([]cluster.Option{cluster.LongRun()}, in.options...)...)
				stop := record(t, c, fmt.Sprint(watched), cmp.Or(in.interval, 1))
				defer func() { series = stop() }()
				in.play(t, c)
				time.Sleep(90 * time.Second) // for the last scrape
			})
			expect(t, watched, series, in.fires != nil)
		})
	}
	for _, a := range ours {
		t.Errorf("%s fires in no incident", a.Alert)
	}
}

// expect checks that all of the alerts fire, or none. The members must have emitted the metrics of each.
func expect(t *testing.T, rules []alert, series []string, fire bool) {
	var queries []query
	for _, a := range rules {
		read := slices.DeleteFunc(slices.Clone(series), func(s string) bool {
			name, _, _ := strings.Cut(s, "{")
			return !strings.Contains(a.Expr, name)
		})
		lasting, err := time.ParseDuration(strings.Replace(cmp.Or(a.For, "0s"), "1d", "24h", 1))
		check(t, err)
		queries = append(queries, query{Expr: a.Expr, Series: read, For: &lasting})
	}
	for i, a := range ask(t, queries...) {
		name, read := rules[i].Alert, queries[i].Series
		switch {
		case len(read) == 0 && !strings.Contains(rules[i].Expr, "server_alarms"): // which exist only after an alarm
			t.Errorf("%s: the members have emitted none of its metrics", name)
		case fire && len(a.Result) == 0:
			t.Errorf("%s does not fire on:\n%.3000s", name, strings.Join(read, "\n"))
		case !fire && len(a.Result) > 0:
			t.Errorf("%s fires for %s", name, a.Result)
		}
	}
}
