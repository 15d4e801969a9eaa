package metrics

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// shapeOf returns the properties of a metric that dashboards and alerts depend on.
func shapeOf(f *dto.MetricFamily) string {
	labels := map[string]bool{}
	var buckets []string
	for _, m := range f.GetMetric() {
		for _, l := range m.GetLabel() {
			labels[l.GetName()] = true
		}
		if buckets == nil {
			for _, b := range m.GetHistogram().GetBucket() {
				if !math.IsInf(b.GetUpperBound(), 1) {
					buckets = append(buckets, fmt.Sprintf("%g", b.GetUpperBound()))
				}
			}
		}
	}
	text := strings.ToLower(f.GetType().String())
	if len(labels) > 0 {
		text += " {" + strings.Join(slices.Sorted(maps.Keys(labels)), ",") + "}"
	}
	if len(buckets) > 0 {
		text += fmt.Sprintf(" %s to %s in %d", buckets[0], buckets[len(buckets)-1], len(buckets))
	}
	return text
}

// unshared has the metrics that only one program has, with their shapes in etcd and in Upkeep. docs/metrics.md sums
// them up.
var unshared = map[string]string{
	"etcd_debugging_snap_save_marshalling_duration_seconds": "histogram 0.001 to 8.192 in 14 | -",

	"etcd_debugging_store_expires_total":        "counter | -",
	"etcd_debugging_store_reads_total":          "counter {action} | -",
	"etcd_debugging_store_watch_requests_total": "counter | -",
	"etcd_debugging_store_watchers":             "gauge | -",
	"etcd_debugging_store_writes_total":         "counter {action} | -",

	"etcd_grpc_proxy_cache_hits_total":          "gauge | -",
	"etcd_grpc_proxy_cache_keys_total":          "gauge | -",
	"etcd_grpc_proxy_cache_misses_total":        "gauge | -",
	"etcd_grpc_proxy_events_coalescing_total":   "counter | -",
	"etcd_grpc_proxy_watchers_coalescing_total": "gauge | -",

	"promhttp_metric_handler_errors_total": "- | counter {cause}",
}

// compareShapes checks that the metrics have had the same names, types, labels and buckets, except for those in
// unshared.
func (p *pair) compareShapes() {
	ours, theirs := p.upkeep.shapes, p.etcd.shapes
	names := maps.Clone(unshared)
	maps.Copy(names, ours)
	maps.Copy(names, theirs)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		got := cmp.Or(theirs[name], "-") + " | " + cmp.Or(ours[name], "-")
		switch {
		case strings.HasPrefix(name, "upkeep_"):
		case slices.Contains(incidental, name) && (ours[name] == "" || theirs[name] == ""):
		case ours[name] == theirs[name] && unshared[name] != "":
			p.t.Errorf("%s is listed as unshared, but there is no difference: %s", name, got)
		case ours[name] != theirs[name] && unshared[name] != got:
			p.t.Errorf("%s has the shapes %q in etcd and Upkeep, want %q", name, got, cmp.Or(unshared[name], "equal"))
		}
	}
	if len(theirs) < 120 {
		p.t.Errorf("etcd has only %d metrics", len(theirs))
	}
}
