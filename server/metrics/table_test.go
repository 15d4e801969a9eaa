package metrics

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"google.golang.org/grpc/codes"
)

func scrape(m *Metrics, path string, format expfmt.FormatType) *httptest.ResponseRecorder {
	page, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	request.Header.Set("Accept", string(expfmt.NewFormat(format)))
	m.Handler().ServeHTTP(page, request)
	return page
}

// The text that the tables keep must be that of the library, also after values have changed and rows were added.
func TestTextOfTables(t *testing.T) {
	m := used()
	m.DeclareMethod("unary", "etcdserverpb.KV", "Compact")
	for _, change := range []func(){
		func() {},
		func() { m.started.with("Compact", "etcdserverpb.KV", "unary").Add(123456789) },
		func() { m.CallHandled("unary", "a \"b\"\n", "A", codes.Aborted, 0) },
	} {
		change()
		page := scrape(m, "/metrics", expfmt.TypeTextPlain).Body.String()
		for _, table := range m.tables() {
			var want strings.Builder
			if _, err := expfmt.MetricFamilyToText(&want, table.appendTo(nil)[0]); err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(page, want.String()) || strings.Count(page, "# TYPE "+table.name) != 1 {
				t.Errorf("the page does not have this text exactly once:\n%s", &want)
			}
		}
	}
}

func TestTablesInOtherScrapes(t *testing.T) {
	const name = "grpc_server_started_total"
	selected := scrape(used(), "/metrics?name[]="+name, expfmt.TypeTextPlain).Body.String()
	if !strings.Contains(selected, name) || strings.Count(selected, "# TYPE") != 1 {
		t.Errorf("a scrape of one family:\n%s", selected)
	}
	page := scrape(used(), "/metrics", expfmt.TypeProtoDelim)
	decoder := expfmt.NewDecoder(page.Body, expfmt.NewFormat(expfmt.TypeProtoDelim))
	for family := new(dto.MetricFamily); family.GetName() != name; {
		if err := decoder.Decode(family); err != nil {
			t.Fatalf("a scrape with protobuf lacks %s: %v", name, err)
		}
	}
}

// The tables bypass the encoder of the page, so they must fit each format and each escaping that a client can ask for.
func TestTablesInAllFormats(t *testing.T) {
	m := used()
	for _, format := range []string{
		"*/*", "text/plain;version=0.0.4", "text/plain;version=1.0.0", "application/openmetrics-text;version=1.0.0",
		expfmt.ProtoFmt + "encoding=delimited",
	} {
		for _, escaping := range []string{"allow-utf-8", "underscores", "dots", "values"} {
			page, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
			request.Header.Set("Accept", format+";escaping="+escaping)
			m.Handler().ServeHTTP(page, request)
			for _, table := range m.tables() {
				var want strings.Builder
				encoder := expfmt.NewEncoder(&want, expfmt.Format(page.Header().Get("Content-Type")))
				if err := encoder.Encode(table.appendTo(nil)[0]); err != nil {
					t.Fatal(err)
				}
				if n := strings.Count(page.Body.String(), want.String()); n != 1 {
					t.Errorf("%s with %s: the page has %s %d times", format, escaping, table.name, n)
				}
			}
		}
	}
}
