package monitoring

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/prometheus/client_golang/prometheus"
	"sigs.k8s.io/yaml"

	"github.com/upkeep-kv/upkeep/server/metrics"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type alert struct {
	Alert, Expr, For string
	Labels           struct{ Severity string }
	Annotations      map[string]string
}

const inChart = "../kubernetes/upkeep/monitoring/"

func alerts(t *testing.T) []alert {
	t.Helper()
	text, err := os.ReadFile(inChart + "alerts.yaml")
	check(t, err)
	var file struct {
		Groups []struct {
			Name  string
			Rules []alert
		}
	}
	check(t, yaml.Unmarshal(text, &file))
	var all []alert
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// panel is a panel of the dashboard.
type panel struct {
	Title   string
	Targets []struct{ Expr, LegendFormat string }
}

func panels(t *testing.T) []panel {
	t.Helper()
	text, err := os.ReadFile(inChart + "dashboard.json")
	check(t, err)
	var file struct{ Panels []panel }
	check(t, json.Unmarshal(text, &file))
	return file.Panels
}

// query and answer are the input and the output of the command promql.
type query struct {
	Expr   string         `json:"expr"`
	Series []string       `json:"series"`
	For    *time.Duration `json:"for"`
}

type answer struct {
	Error     string
	Selectors []struct {
		Metric string
		Labels []string
	}
	Grouping []string
	Result   []string
}

var built struct {
	sync.Once
	program string
	err     error
}

func TestMain(m *testing.M) {
	code := m.Run()
	if built.program != "" {
		_ = os.RemoveAll(filepath.Dir(built.program))
	}
	os.Exit(code)
}

// ask evaluates the queries with Prometheus' own code and returns the answers in the same order.
func ask(t *testing.T, queries ...query) []answer {
	t.Helper()
	built.Do(func() {
		dir, err := os.MkdirTemp("", "promql")
		check(t, err)
		built.program = filepath.Join(dir, "promql.exe") // Windows needs the suffix
		// Without optimization, compiling takes a third less time.
		const plain = "-N -l -dwarf=false"
		build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w",
			"-gcflags=k8s.io/...="+plain, "-gcflags=github.com/prometheus/prometheus/...="+plain, "-o", built.program, ".")
		build.Dir = "promql"
		if said, err := build.CombinedOutput(); err != nil {
			built.err = fmt.Errorf("%s: %w\n%s", build, err, said)
		}
	})
	check(t, built.err)
	in, err := json.Marshal(queries)
	check(t, err)
	cmd := exec.CommandContext(t.Context(), built.program)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), os.Stderr
	out, err := cmd.Output()
	check(t, err)
	var answers []answer
	check(t, json.Unmarshal(out, &answers))
	for i, a := range answers {
		if a.Error != "" {
			t.Fatalf("%s: %s", queries[i].Expr, a.Error)
		}
	}
	return answers
}

// exposed returns all metrics of a member with their labels.
func exposed(t *testing.T) map[string][]string {
	t.Helper()
	registry := prometheus.NewRegistry()
	metrics.New(registry, false).ObserveLimits(func() []metrics.Limit { return nil })

	descriptions := make(chan *prometheus.Desc)
	go func() {
		defer close(descriptions)
		registry.Describe(descriptions)
	}()
	found := map[string][]string{}
	form := regexp.MustCompile(`^Desc\{fqName: "(\w+)", .* variableLabels: \{([\w,]*)\}\}$`)
	for d := range descriptions {
		parts := form.FindStringSubmatch(d.String())
		if parts == nil {
			t.Fatalf("unexpected description: %s", d)
		}
		found[parts[1]] = strings.Split(parts[2], ",")
	}
	// The metrics that a member reads from its parts at each scrape have no labels.
	for _, line := range unlabelled.FindAllStringSubmatch(scrapeOnce(t), -1) {
		if name := line[1]; found[name] == nil && found[histogramPart.ReplaceAllString(name, "")] == nil {
			found[name] = []string{""}
		}
	}
	return found
}

var unlabelled = regexp.MustCompile(`(?m)^(\w+) `)

// scrapeOnce returns the page of metrics of a new member.
func scrapeOnce(t *testing.T) (page string) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		r := newRecorder(c, "")
		defer r.client.CloseIdleConnections()
		page = r.page(c.Leader())
	})
	return page
}

var (
	histogramPart = regexp.MustCompile(`_(bucket|sum|count)$`)
	template      = regexp.MustCompile(`\{\{ *(?:\$labels\.)?(\w+) *\}\}`) // a label in an annotation or a legend
)

// TestMetricsExist checks that members expose every metric and label that an alert or a panel uses.
func TestMetricsExist(t *testing.T) {
	longrun.Only(t)
	type use struct{ where, text string } // text contains labels as placeholders, such as {{instance}}
	var uses []use
	var queries []query
	for _, a := range alerts(t) {
		uses = append(uses, use{a.Alert, a.Annotations["summary"]})
		queries = append(queries, query{Expr: a.Expr})
	}
	for _, p := range panels(t) {
		for _, target := range p.Targets {
			uses = append(uses, use{p.Title, target.LegendFormat})
			queries = append(queries, query{Expr: strings.ReplaceAll(target.Expr, "$__rate_interval", "1m")})
		}
	}
	if len(uses) < 50 {
		t.Errorf("found only %d expressions, want at least 50", len(uses))
	}
	known := exposed(t)
	known["up"], known["ALERTS"] = nil, []string{"alertname"} // Prometheus adds them
	for i, a := range ask(t, queries...) {
		u := uses[i]
		available := []string{"job", "instance"} // added by Prometheus
		for _, s := range a.Selectors {
			labels, ok := known[s.Metric]
			if !ok {
				labels, ok = known[histogramPart.ReplaceAllString(s.Metric, "")]
				labels = append(slices.Clone(labels), "le")
			}
			if !ok {
				t.Errorf("%s: members have no metric %s", u.where, s.Metric)
			}
			for _, l := range s.Labels {
				if l != "job" && !slices.Contains(labels, l) {
					t.Errorf("%s: %s has no label %s", u.where, s.Metric, l)
				}
			}
			available = append(available, labels...)
		}
		for _, l := range template.FindAllStringSubmatch(u.text, -1) {
			a.Grouping = append(a.Grouping, l[1])
		}
		for _, l := range a.Grouping {
			if !slices.Contains(available, l) {
				t.Errorf("%s: none of its metrics has the label %s", u.where, l)
			}
		}
	}
}

// TestAlerts evaluates each alert on the series in testdata/alerts, and prints the labels for which
// the alert fires. The test ignores how long the condition of the alert must last.
func TestAlerts(t *testing.T) {
	rules := map[string]alert{}
	for _, a := range alerts(t) {
		rules[a.Alert] = a
	}
	fired := map[string]bool{}
	datadriven.RunTest(t, "testdata/alerts", func(t *testing.T, d *datadriven.TestData) string {
		rule, ok := rules[d.Cmd]
		if !ok {
			d.Fatalf(t, "unknown alert %s", d.Cmd)
		}
		result := ask(t, query{Expr: rule.Expr, Series: strings.Split(d.Input, "\n")})[0].Result
		for _, labels := range result {
			fired[d.Cmd] = true
			for _, l := range template.FindAllStringSubmatch(rule.Annotations["summary"], -1) {
				if !strings.Contains(labels, l[1]+"=") {
					d.Fatalf(t, "the summary uses the label %s, which is missing in %s", l[1], labels)
				}
			}
		}
		if len(result) == 0 {
			return "quiet\n"
		}
		return strings.Join(result, "\n") + "\n"
	})
	for name := range rules {
		if !fired[name] {
			t.Errorf("%s does not fire in any example", name)
		}
	}
}

// TestManual checks that each alert has a summary, a description and a severity, and refers to the manual. Package tidy checks these links.
func TestManual(t *testing.T) {
	for _, a := range alerts(t) {
		if a.Annotations["summary"] == "" || a.Annotations["description"] == "" || a.Labels.Severity == "" {
			t.Errorf("%s lacks a summary, a description or a severity", a.Alert)
		}
		if !strings.HasPrefix(a.Annotations["runbook_url"], "https://github.com/upkeep-kv/upkeep/blob/main/docs/") {
			t.Errorf("%s does not refer to the manual", a.Alert)
		}
	}
}
