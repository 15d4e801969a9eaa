package main

import (
	"encoding/xml"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestChart(t *testing.T) {
	o := &options{sizes: []int{1000, 100_000}, servers: [2]contender{{name: "one"}, {name: "two"}}}
	r := newResults()
	r.add("one", scaleRow(1000), metricRestart, 0.5)
	r.add("one", scaleRow(100_000), metricRestart, 50)
	r.add("two", scaleRow(100_000), metricRestart, 48) // a line with a single point
	drawn := r.chart(o)
	texts := map[string]bool{}
	for decoder := xml.NewDecoder(strings.NewReader(string(drawn))); ; {
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("%v in\n%s", err, drawn)
		}
		if text, ok := token.(xml.CharData); ok {
			texts[string(text)] = true
		}
	}
	for _, want := range append([]string{"one", "two", "1k", "100k", "50.0", "48.0"}, scaleMetrics...) {
		if !texts[want] {
			t.Errorf("the chart lacks the text %q:\n%s", want, drawn)
		}
	}
	// A metric that is proportional to the number of keys must be a diagonal line through the whole plot.
	if diagonal := `points="16.0,152.0 188.0,34.0 "`; !strings.Contains(string(drawn), diagonal) {
		t.Errorf("the chart lacks the line %s:\n%s", diagonal, drawn)
	}
}
