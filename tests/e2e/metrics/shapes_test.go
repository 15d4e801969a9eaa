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

// compareShapes checks that the metrics have had the same names, types, labels and buckets, except for the differences
// in the manual.
func (p *pair) compareShapes() {
	ours, theirs := p.upkeep.shapes, p.etcd.shapes
	want := table(p.t, "Metrics that only one program has")
	names := maps.Clone(want)
	maps.Copy(names, ours)
	maps.Copy(names, theirs)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		got := cmp.Or(theirs[name], "-") + " | " + cmp.Or(ours[name], "-")
		switch {
		case strings.HasPrefix(name, "upkeep_"):
		case slices.Contains(incidental, name) && (ours[name] == "" || theirs[name] == ""):
		case ours[name] == theirs[name] && want[name] != "":
			p.t.Errorf("docs/metrics.md lists %s, but there is no difference: %s", name, got)
		case ours[name] != theirs[name] && !strings.HasPrefix(want[name], got+" | "):
			p.t.Errorf("| `%s` | %s | is missing in docs/metrics.md, which has %q", name, got, want[name])
		}
	}
	if len(theirs) < 120 {
		p.t.Errorf("etcd has only %d metrics", len(theirs))
	}
}
