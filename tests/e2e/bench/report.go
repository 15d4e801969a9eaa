package main

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
)

// results holds the measurements of all rounds, in the order in which the rows first appeared.
type results struct {
	order  []rowMetric
	values map[rowMetric]map[string][]float64 // by server
}

type rowMetric struct{ row, metric string }

func newResults() *results { return &results{values: map[rowMetric]map[string][]float64{}} }

func (r *results) add(server, row, metric string, value float64) {
	key := rowMetric{row, metric}
	if r.values[key] == nil {
		r.values[key] = map[string][]float64{}
		r.order = append(r.order, key)
	}
	r.values[key][server] = append(r.values[key][server], value)
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// markdown returns tables with a line for each workload. For each metric, the line has the medians of both servers and
// the ratio of the second to the first. Workloads with the same metrics share a table. The effect of maintenance on
// requests is left out, because it has its own table (see effects). The result may therefore be empty.
func (r *results) markdown(o *options) string {
	var out strings.Builder
	var table [][]string
	end := func() {
		if len(table) > 0 {
			out.WriteString(renderMarkdown(table) + "\n")
		}
		table = nil
	}
	for _, w := range r.measured() {
		header := append([]string{fmt.Sprintf("%s · %s · ratio", o.servers[0].name, o.servers[1].name)}, w.metrics...)
		if len(table) == 0 || !slices.Equal(table[0], header) {
			end()
			table = append(table, header)
		}
		line := []string{w.row}
		for _, metric := range w.metrics {
			line = append(line, o.compare(metric, r.values[rowMetric{w.row, metric}]))
		}
		table = append(table, line)
	}
	end()
	return out.String()
}

// measuredRow is a row with the metrics that markdown shows for it.
type measuredRow struct {
	row     string
	metrics []string
}

func (r *results) measured() (rows []measuredRow) {
	for _, key := range r.order {
		if r.isEffect(key) {
			continue
		}
		if len(rows) == 0 || rows[len(rows)-1].row != key.row {
			rows = append(rows, measuredRow{row: key.row})
		}
		last := &rows[len(rows)-1]
		last.metrics = append(last.metrics, key.metric)
	}
	return rows
}

// compare returns the medians of both servers and their ratio, and marks the result if the second server is worse.
func (o *options) compare(metric string, values map[string][]float64) string {
	first, second := values[o.servers[0].name], values[o.servers[1].name]
	ratio := medianRatio(first, second)
	text := fmt.Sprintf("%s · %s · %s", number(median(first)), number(median(second)), number(ratio))
	ofMachine := metric == metricCopy || metric == metricOtherSync || metric == metricIdleSync
	if !ofMachine && ratio > 0 && max(ratio, 1/ratio) >= evenWithin && (ratio > 1) != higherIsBetter(metric) {
		text += " worse"
	}
	return text
}

// Targets for the effect of maintenance on requests.
const (
	targetShare     = 1.5
	targetLongestMs = 20
)

// isEffect reports whether a measurement is about the effect of maintenance on requests.
func (r *results) isEffect(key rowMetric) bool {
	if strings.HasPrefix(key.row, withoutMaintenance) {
		return true
	}
	for _, metric := range []string{metricTook, metricFile, metricRefused, metricDisk} {
		if key.metric == metric {
			return true
		}
	}
	kind, isLongest := strings.CutSuffix(key.metric, longest)
	if isLongest {
		key.metric = kind + p99
	}
	return r.values[rowMetric{withoutMaintenance + key.row, key.metric}] != nil
}

// effects returns a table that shows how much each maintenance operation delays requests. It contains the p99, relative
// to the same load without maintenance, and the longest wait. Both are the worst values of all kinds of requests. The
// result is empty if there are no maintenance rows.
func (r *results) effects(o *options) string {
	table := [][]string{{"maintenance"}}
	for _, server := range o.servers {
		table[0] = append(table[0], server.name+": p99 / without", "longest wait ms", "took s", "within the targets")
	}
	table[0] = append(table[0], metricDisk)
	for _, key := range r.order {
		if key.metric != metricTook || strings.HasPrefix(key.row, withoutMaintenance) {
			continue
		}
		line := []string{key.row}
		for _, server := range o.servers {
			share, wait := r.worst(key.row, server.name)
			verdict := "no"
			switch {
			case math.IsNaN(share):
				verdict = "-"
			case share <= targetShare && wait < targetLongestMs:
				verdict = "yes"
			}
			line = append(line, number(share), number(wait), number(median(r.values[key][server.name])), verdict)
		}
		var syncs []float64
		for _, server := range o.servers {
			syncs = append(syncs, r.values[rowMetric{key.row, metricDisk}][server.name]...)
		}
		line = append(line, number(median(syncs)))
		table = append(table, line)
	}
	if len(table) == 1 {
		return ""
	}
	return fmt.Sprintf("\nThe targets are a p99 of at most %.1f times that without maintenance, and no wait of %d ms or more.\n\n%s",
		targetShare, targetLongestMs, renderMarkdown(table))
}

// worst returns the largest relative p99 and the longest wait over all kinds of requests, or NaN if there are none.
func (r *results) worst(row, server string) (share, waitMs float64) {
	share, waitMs = math.NaN(), math.NaN()
	for _, key := range r.order {
		kind, isP99 := strings.CutSuffix(key.metric, p99)
		without := r.values[rowMetric{withoutMaintenance + row, key.metric}][server]
		if key.row != row || !isP99 || len(without) == 0 || len(r.values[key][server]) == 0 {
			continue
		}
		kindShare, kindWait := medianRatio(without, r.values[key][server]), median(r.values[rowMetric{row, kind + longest}][server])
		if !(share >= kindShare) {
			share = kindShare
		}
		if !(waitMs >= kindWait) {
			waitMs = kindWait
		}
	}
	return share, waitMs
}

// evenWithin is the ratio up to which two results count as equal. Repeated measurements of the same server differ by
// this much.
const evenWithin = 1.05

// medianRatio returns the median of the ratios b/a of all rounds. Influences that affect both servers in a round cancel
// out.
func medianRatio(a, b []float64) float64 {
	var ratios []float64
	for i := range min(len(a), len(b)) {
		if a[i] == b[i] { // both may be 0
			ratios = append(ratios, 1)
		} else {
			ratios = append(ratios, b[i]/a[i])
		}
	}
	return median(ratios)
}

// number formats a value with three significant digits, or with all digits before the decimal point.
func number(v float64) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	default:
		return fmt.Sprintf("%.2f", v)
	}
}

// renderMarkdown formats a table. The first column is left-aligned, and the others are right-aligned.
func renderMarkdown(table [][]string) string {
	widths := make([]int, len(table[0]))
	for _, row := range table {
		for i, cell := range row {
			widths[i] = max(widths[i], len([]rune(cell)))
		}
	}
	var out bytes.Buffer
	for n, row := range table {
		for i, cell := range row {
			if i == 0 {
				fmt.Fprintf(&out, "| %-*s ", widths[i], cell)
			} else {
				fmt.Fprintf(&out, "| %*s ", widths[i], cell)
			}
		}
		out.WriteString("|\n")
		if n > 0 {
			continue
		}
		for i, width := range widths {
			if i == 0 {
				out.WriteString("|" + strings.Repeat("-", width+2))
			} else {
				out.WriteString("|" + strings.Repeat("-", width+1) + ":")
			}
		}
		out.WriteString("|\n")
	}
	return out.String()
}
