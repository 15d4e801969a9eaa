// Command promql parses and evaluates PromQL expressions with Prometheus' own code, for the tests
// of package monitoring. It is a separate module, so that Upkeep does not depend on Prometheus.
//
// It reads a JSON array of queries from the standard input, and writes an array with one answer for each:
//
//	[{"expr": "up{job=\"a\"} == 0", "series": ["up{job=\"a\"} 1 1 0"]}]
//	[{"selectors": [{"metric": "up", "labels": ["job"]}], "grouping": null, "result": ["{__name__=\"up\", job=\"a\"}"]}]
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
)

type query struct {
	Expr string `json:"expr"`
	// Series contains one sample per minute, in the notation of Prometheus' unit tests for rules.
	// The expression is evaluated at the time of the last sample. Without series, it is only parsed.
	Series []string `json:"series"`
	// For, if set, makes the expression an alert. It is evaluated every minute, and the result contains the series
	// that it has returned without a break for this time.
	For *time.Duration `json:"for"`
}

type answer struct {
	Error     string     `json:"error"`
	Selectors []selector `json:"selectors"`
	Grouping  []string   `json:"grouping"` // labels by which the expression groups or matches series
	Result    []string   `json:"result"`   // labels of each series that the expression returns
}

// selector is a metric that an expression reads, with the labels used to select its series.
type selector struct {
	Metric string   `json:"metric"`
	Labels []string `json:"labels"`
}

var syntax = parser.NewParser(parser.Options{})

func main() {
	var queries []query
	if err := json.NewDecoder(os.Stdin).Decode(&queries); err != nil {
		fail(err)
	}
	answers := make([]answer, len(queries))
	for i, q := range queries {
		var err error
		if answers[i], err = read(q.Expr); err == nil && len(q.Series) > 0 {
			answers[i].Result, err = evaluate(q)
		}
		if err != nil {
			answers[i].Error = err.Error()
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(answers); err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "promql:", err)
	os.Exit(1)
}

// read parses an expression and lists its metrics and labels.
func read(expr string) (answer, error) {
	var a answer
	parsed, err := syntax.ParseExpr(expr)
	if err != nil {
		return a, err
	}
	parser.Inspect(parsed, func(node parser.Node, _ []parser.Node) error {
		switch node := node.(type) {
		case *parser.VectorSelector:
			s := selector{Metric: node.Name}
			for _, m := range node.LabelMatchers {
				if m.Name != labels.MetricName {
					s.Labels = append(s.Labels, m.Name)
				}
			}
			a.Selectors = append(a.Selectors, s)
		case *parser.AggregateExpr:
			a.Grouping = append(a.Grouping, node.Grouping...)
		case *parser.BinaryExpr:
			if node.VectorMatching != nil {
				a.Grouping = append(a.Grouping, node.VectorMatching.MatchingLabels...)
			}
		}
		return nil
	})
	return a, nil
}

func evaluate(q query) ([]string, error) {
	var stored []promql.Series
	var end int64
	for _, text := range q.Series {
		lbls, values, err := syntax.ParseSeriesDesc(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", text, err)
		}
		s := promql.Series{Metric: lbls}
		for i, v := range values {
			if at := int64(i) * time.Minute.Milliseconds(); !v.Omitted {
				s.Floats = append(s.Floats, promql.FPoint{T: at, F: v.Value})
				end = max(end, at)
			}
		}
		stored = append(stored, s)
	}
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1e7, Timeout: 10 * time.Minute, Parser: syntax})
	if q.For != nil {
		return firing(engine, stored, q, time.UnixMilli(end))
	}
	ask, err := engine.NewInstantQuery(context.Background(), queryable(stored), nil, q.Expr, time.UnixMilli(end))
	if err != nil {
		return nil, err
	}
	defer ask.Close()
	vector, err := ask.Exec(context.Background()).Vector()
	if err != nil {
		return nil, err
	}
	var result []string
	for _, s := range vector {
		result = append(result, s.Metric.String())
	}
	return result, nil
}

// firing returns the labels for which an alert fires at any time until end.
func firing(engine *promql.Engine, stored []promql.Series, q query, end time.Time) ([]string, error) {
	ctx := context.Background()
	ask, err := engine.NewRangeQuery(ctx, queryable(stored), nil, q.Expr, time.UnixMilli(0), end, time.Minute)
	if err != nil {
		return nil, err
	}
	defer ask.Close()
	matrix, err := ask.Exec(ctx).Matrix()
	var result []string
	for _, s := range matrix {
		if longestRun(s.Floats) >= *q.For {
			result = append(result, s.Metric.String())
		}
	}
	return result, err
}

// longestRun returns the longest time for which there is a point in every minute.
func longestRun(points []promql.FPoint) (longest time.Duration) {
	var run time.Duration
	for i := 1; i < len(points); i++ {
		run += time.Minute
		if points[i].T-points[i-1].T > time.Minute.Milliseconds() {
			run = 0
		}
		longest = max(longest, run)
	}
	return longest
}

func queryable(stored []promql.Series) storage.Queryable {
	find := func(_ bool, _ *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
		found := &seriesSet{}
		for _, s := range stored {
			if matches(s.Metric, matchers) {
				found.rest = append(found.rest, s)
			}
		}
		return found
	}
	return &storage.MockQueryable{MockQuerier: &storage.MockQuerier{SelectMockFunction: find}}
}

// seriesSet iterates over series in memory.
type seriesSet struct {
	current promql.Series
	rest    []promql.Series
}

func (s *seriesSet) Next() bool {
	if len(s.rest) == 0 {
		return false
	}
	s.current, s.rest = s.rest[0], s.rest[1:]
	return true
}

func (s *seriesSet) At() storage.Series              { return promql.NewStorageSeries(s.current) }
func (*seriesSet) Err() error                        { return nil }
func (*seriesSet) Warnings() annotations.Annotations { return nil }

func matches(l labels.Labels, matchers []*labels.Matcher) bool {
	for _, m := range matchers {
		if !m.Matches(l.Get(m.Name)) {
			return false
		}
	}
	return true
}
