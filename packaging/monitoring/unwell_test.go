package monitoring

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The columns of the table that are evaluated as PromQL. All others have a text.
const metricColumn, alertColumn = "metric", "alert"

// unwellTable is the file with the facts as its rows, and the places in which people look as its columns. A cell has
// what the place shows while the fact lasts, or the number of the reason why it shows nothing.
const unwellTable = "testdata/unwell.md"

// TestUnwellInManual checks that the short table in docs/metrics.md agrees with unwellTable.
func TestUnwellInManual(t *testing.T) {
	rows, reasons := readTable(t, unwellTable)
	shown, _ := readTable(t, "../../docs/metrics.md")
	if len(shown) != len(rows) {
		t.Errorf("the manual has %d of %d rows", len(shown), len(rows))
	}
	for name, row := range rows {
		ready := row["/readyz"]
		if slices.Contains(reasons, ready) {
			ready = "200"
		}
		if got := shown[name]; got[alertColumn] != row[alertColumn] || got["/readyz"] != ready {
			t.Errorf("%s: the manual has %v, want %s and %s", name, got, row[alertColumn], ready)
		}
	}
}

// TestUnwellMember executes unwellTable. After a fact has ended, no place may show anything.
func TestUnwellMember(t *testing.T) {
	rows, reasons := readTable(t, unwellTable)
	if len(rows) != len(facts()) {
		t.Errorf("the table has %d rows for %d facts", len(rows), len(facts()))
	}
	for _, f := range facts() {
		t.Run(f.row, func(t *testing.T) {
			row := rows[f.row]
			promQL := map[string]string{metricColumn: row[metricColumn], alertColumn: exprOf(t, row[alertColumn])}
			var during, after sight
			virtual.Test(t, func(t *testing.T) {
				c := cluster.Start(t, f.options...)
				m := c.Follower()
				end := f.begin(t, c, m)
				time.Sleep(40 * time.Second)
				during = look(t, c, m, fmt.Sprint(promQL))
				end()
				time.Sleep(2 * time.Minute)
				after = look(t, c, m, fmt.Sprint(promQL))
			})
			for place, shown := range during.shown {
				switch cell := row[place]; {
				case slices.Contains(reasons, cell) && shown != "":
					t.Errorf("%s is not silent: %s", place, shown)
				case !slices.Contains(reasons, cell) && (cell == "" || !strings.Contains(shown, cell)):
					t.Errorf("%s shows %q instead of %q", place, shown, cell)
				}
				if after.shown[place] != "" {
					t.Errorf("afterwards, %s still shows %s", place, after.shown[place])
				}
			}
			after.time = after.time.Add(24 * time.Hour) // UpkeepDamage lasts for a day
			for place, expr := range promQL {
				if answers := ask(t, during.query(expr), after.query(expr)); len(answers[0].Result) == 0 {
					t.Errorf("the %s is silent on %q", place, during.series)
				} else if len(answers[1].Result) > 0 {
					t.Errorf("afterwards, the %s still shows %s", place, answers[1].Result)
				}
			}
		})
	}
}

// readTable returns the cells of the table by their row and their column, and the cells that stand for its reasons.
func readTable(t *testing.T, path string) (rows map[string]map[string]string, reasons []string) {
	page, err := os.ReadFile(path)
	check(t, err)
	_, section, _ := strings.Cut(string(page), "\n## A member that is not well\n")
	section, _, _ = strings.Cut(section, "\n## ")
	rows = map[string]map[string]string{}
	link := regexp.MustCompile(`\[(.*)\]\(.*\)`)
	var columns []string
	for line := range strings.Lines(strings.ReplaceAll(section, "`", "")) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch number, _, isReason := strings.Cut(line, ". "); {
		case isReason && len(number) == 1:
			reasons = append(reasons, "no ("+number+")")
		case !strings.HasPrefix(line, "| "):
		case columns == nil:
			columns = cells
		default:
			row := map[string]string{}
			for i, cell := range cells {
				row[columns[i]] = cell
			}
			rows[link.ReplaceAllString(cells[0], "$1")] = row
		}
	}
	return rows, reasons
}

func exprOf(t *testing.T, name string) string {
	all := alerts(t)
	i := slices.IndexFunc(all, func(a alert) bool { return a.Alert == name })
	if i < 0 {
		t.Fatalf("there is no alert %q", name)
	}
	return all[i].Expr
}

// sight is what a member shows at one time.
type sight struct {
	time   time.Time
	shown  map[string]string // by the column; "" if all looks well there
	series []string
}

// query evaluates an expression at the time of the sight. TestAlertsOnMembers checks how long a condition must last.
func (s sight) query(expr string) query {
	return query{Expr: strings.ReplaceAll(expr, "time()", fmt.Sprint(s.time.Unix())), Series: s.series}
}

// look asks a member in all places. It keeps the metrics whose names are in wanted.
func look(t *testing.T, c *cluster.Cluster, m *cluster.Member, wanted string) sight {
	host := c.Network().Host("127.0.9.9")
	conn, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(m.ClientURL(), "http://"),
		grpc.WithContextDialer(host.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(t, err)
	defer conn.Close()
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	web := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	if failure := httpFailure(t, web, m.ClientURL()+"/livez"); failure != "" {
		t.Errorf("/livez returns %s", failure)
	}
	ofOthers := func(series string) bool { return !strings.Contains(series, fmt.Sprintf("instance=%q", m.Name)) }
	return sight{
		time: time.Now(), series: slices.DeleteFunc(record(t, c, wanted, 1)(), ofOthers),
		shown: map[string]string{
			"/health":            httpFailure(t, web, m.ClientURL()+"/health"),
			"/readyz":            httpFailure(t, web, m.ClientURL()+"/readyz"),
			"gRPC health":        grpcFailure(t, conn),
			"endpoint status":    endpointErrors(t, conn),
			"maintenance status": maintenanceProblems(t, conn),
			"console":            consoleBoxes(t, web, m.ClientURL()),
		},
	}
}

func httpFailure(t *testing.T, web *http.Client, url string) string {
	resp, err := web.Get(url)
	check(t, err)
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return ""
	}
	return resp.Status
}

func grpcFailure(t *testing.T, conn *grpc.ClientConn) string {
	resp, err := healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
	switch {
	case err != nil:
		return status.Code(err).String()
	case resp.Status != healthpb.HealthCheckResponse_SERVING:
		return resp.Status.String()
	}
	return ""
}

func endpointErrors(t *testing.T, conn *grpc.ClientConn) string {
	resp, err := pb.NewMaintenanceClient(conn).Status(t.Context(), &pb.StatusRequest{})
	check(t, err)
	return strings.Join(resp.Errors, ", ")
}

// maintenanceProblems returns the problems and the alarms that `maintenance status` prints, on one line.
func maintenanceProblems(t *testing.T, conn *grpc.ClientConn) string {
	resp, err := upkeeppb.NewUpkeepClient(conn).Status(t.Context(), &upkeeppb.StatusRequest{})
	check(t, err)
	var printed strings.Builder
	out, err := printer.NewMaintenance("simple", &printed)
	check(t, err)
	check(t, out.Status(resp))
	paragraphs := regexp.MustCompile(`(?m)^(Problem|Alarms) .*(\n .*)*`).FindAllString(printed.String(), -1)
	return strings.Join(strings.Fields(strings.Join(paragraphs, " ")), " ")
}

// consoleBoxes makes the request of the Maintenance view, and names the boxes that the response fills. The tests of the
// console check in a browser that it shows them.
func consoleBoxes(t *testing.T, web *http.Client, url string) string {
	resp, err := web.Post(url+"/v3/upkeep/status", "application/json", strings.NewReader("{}"))
	check(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	check(t, err)
	if resp.StatusCode != http.StatusOK {
		return string(text) // the view shows it instead
	}
	var body struct{ Problems, Alarms []any }
	check(t, json.Unmarshal(text, &body))
	var boxes []string
	if len(body.Problems) > 0 {
		boxes = append(boxes, "problem")
	}
	if len(body.Alarms) > 0 {
		boxes = append(boxes, "alarm")
	}
	return strings.Join(boxes, ", ")
}
