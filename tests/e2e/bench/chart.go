package main

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/dustin/go-humanize"
)

// Dimensions of a chart in SVG units.
const (
	panelWidth, panelHeight = 240, 190
	panelsPerLine           = 4
	plotLeft, plotTop       = 16, 34
	plotWidth, plotHeight   = 172, 118 // leaves space for a number to the right of each line
	labelHeight             = 13
)

// chartStyle uses colors that also differ in grayscale, on a light and on a dark page.
const chartStyle = `text{font:11px system-ui,sans-serif;fill:#57606a}.title{font-weight:600;fill:#24292f}.axis{stroke:#d0d7de}
.line{fill:none;stroke-width:2}.first{stroke:#8c959f}.second{stroke:#0969da}.value.first{stroke:none;fill:#6e7781}
.value.second{stroke:none;fill:#0969da;font-weight:600}circle.first{fill:#8c959f}circle.second{fill:#0969da}
@media(prefers-color-scheme:dark){text{fill:#9198a1}.title{fill:#f0f6fc}.axis{stroke:#3d444d}.second{stroke:#4493f8}
.value.second,circle.second{fill:#4493f8}.value.first{fill:#9198a1}}`

// point is the median of a metric for one number of keys.
type point struct{ keys, value float64 }

// chart draws how the metrics of the scale row grow with the number of keys. Each metric has its own panel. Both axes
// are logarithmic, and a metric that is proportional to the number of keys crosses its panel diagonally.
func (r *results) chart(o *options) []byte {
	lines := (len(scaleMetrics) + panelsPerLine) / panelsPerLine // one more panel for the names of the servers
	var out bytes.Buffer
	fmt.Fprintf(&out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img">`+"\n<title>%s</title>\n<style>%s</style>\n",
		panelsPerLine*panelWidth, lines*panelHeight, "What grows with the number of keys", chartStyle)
	for i, metric := range scaleMetrics {
		fmt.Fprintf(&out, `<g transform="translate(%d %d)">`+"\n", i%panelsPerLine*panelWidth, i/panelsPerLine*panelHeight)
		r.panel(&out, o, metric)
		out.WriteString("</g>\n")
	}
	last := len(scaleMetrics)
	for i, class := range []string{"first", "second"} {
		x, y := last%panelsPerLine*panelWidth+plotLeft, last/panelsPerLine*panelHeight+plotTop+24*(i+1)
		fmt.Fprintf(&out, `<circle class="%s" cx="%d" cy="%d" r="4"/><text class="value %s" x="%d" y="%d">%s</text>`+"\n",
			class, x+4, y-4, class, x+16, y, o.servers[i].name)
	}
	out.WriteString("</svg>\n")
	return out.Bytes()
}

func (r *results) panel(out *bytes.Buffer, o *options, metric string) {
	var series [2][]point
	least, most := math.Inf(1), math.Inf(-1)
	for _, keys := range o.sizes {
		for i, server := range o.servers {
			value := median(r.values[rowMetric{scaleRow(keys), metric}][server.name])
			if !(value > 0) {
				continue
			}
			series[i] = append(series[i], point{float64(keys), value})
			least, most = min(least, value), max(most, value)
		}
	}
	fmt.Fprintf(out, `<text class="title" x="%d" y="20">%s</text>`+"\n", plotLeft, metric)
	if least > most {
		return
	}
	x := logarithmic(float64(slices.Min(o.sizes)), float64(slices.Max(o.sizes)), plotLeft, plotLeft+plotWidth)
	y := logarithmic(least, most, plotTop+plotHeight, plotTop)
	fmt.Fprintf(out, `<path class="axis" d="M%d %dh%d"/>`+"\n", plotLeft, plotTop+plotHeight+6, plotWidth)
	for _, keys := range o.sizes {
		value, unit := humanize.ComputeSI(float64(keys))
		fmt.Fprintf(out, `<text x="%.1f" y="%d" text-anchor="middle">%g%s</text>`+"\n", x(float64(keys)), plotTop+plotHeight+21, value, unit)
	}
	labels := [2]float64{}
	for i, points := range series {
		if len(points) > 0 {
			labels[i] = y(points[len(points)-1].value) + 4
		}
	}
	if gap := labels[0] - labels[1]; math.Abs(gap) < labelHeight {
		apart := math.Copysign((labelHeight-math.Abs(gap))/2, gap)
		labels[0], labels[1] = labels[0]+apart, labels[1]-apart
	}
	for i, class := range []string{"first", "second"} {
		drawLine(out, class, series[i], labels[i], x, y)
	}
}

// drawLine draws the medians of one server, with the last value as a label next to the line.
func drawLine(out *bytes.Buffer, class string, points []point, label float64, x, y func(float64) float64) {
	if len(points) == 0 {
		return
	}
	fmt.Fprintf(out, `<polyline class="line %s" points="`, class)
	for _, p := range points {
		fmt.Fprintf(out, "%.1f,%.1f ", x(p.keys), y(p.value))
	}
	out.WriteString("\"/>\n")
	for _, p := range points {
		fmt.Fprintf(out, `<circle class="%s" cx="%.1f" cy="%.1f" r="2.5"/>`, class, x(p.keys), y(p.value))
	}
	last := points[len(points)-1]
	fmt.Fprintf(out, "\n"+`<text class="value %s" x="%.1f" y="%.1f">%s</text>`+"\n", class, x(last.keys)+8, label, number(last.value))
}

// logarithmic returns a function that computes the position of a value on a logarithmic axis. The axis begins with the
// smallest value at start, and ends with the largest value at end. It covers at least a factor of ten, even if the
// values do not.
func logarithmic(least, most, start, end float64) func(float64) float64 {
	decades := max(1, math.Log10(most/least))
	return func(v float64) float64 { return start + (end-start)*math.Log10(v/least)/decades }
}
