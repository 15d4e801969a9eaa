package monitoring

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// recorder scrapes the members of a cluster, as Prometheus does.
type recorder struct {
	members []*cluster.Member
	client  http.Client
	wanted  string              // a text that contains the names of the metrics to keep
	values  map[string][]string // of each series, one for each minute
	minutes int
}

// record scrapes the members at an interval of some minutes, until the returned function is called. This returns the
// series of the metrics whose names are in wanted, in the notation of the command promql.
func record(t *testing.T, c *cluster.Cluster, wanted string, interval int) (stop func() []string) {
	r := newRecorder(c, wanted)
	ctx, cancel := context.WithCancel(t.Context())
	var loop sync.WaitGroup
	r.scrape(interval)
	loop.Go(func() {
		ticker := time.NewTicker(time.Duration(interval) * time.Minute)
		defer ticker.Stop()
		for range routine.Each(ctx, ticker.C) {
			r.scrape(interval)
		}
	})
	return func() (series []string) {
		cancel()
		loop.Wait()
		r.client.CloseIdleConnections()
		for name, values := range r.values {
			series = append(series, name+" "+strings.Join(values, " "))
		}
		return series
	}
}

// scrape adds a value to each series, and leaves the rest of the interval empty. A series that is missing is stale.
func (r *recorder) scrape(interval int) {
	for _, m := range r.members {
		page := r.page(m)
		if page == "" {
			page = "up 0\n"
		} else {
			page += "up 1\n"
		}
		for line := range strings.Lines(page) {
			end := strings.LastIndexByte(line, ' ')
			name, labels, _ := strings.Cut(strings.TrimSuffix(line[:end], "}"), "{")
			if line[0] == '#' || !strings.Contains(r.wanted, name) {
				continue
			}
			series := fmt.Sprintf(`%s{job="upkeep",instance=%q,%s}`, name, m.Name, labels)
			r.values[series] = append(padded(r.values[series], r.minutes, "_"), strings.TrimSpace(line[end:]))
		}
	}
	for series, values := range r.values {
		r.values[series] = padded(padded(values, r.minutes+1, "stale"), r.minutes+interval, "_")
	}
	r.minutes += interval
}

func padded(values []string, length int, with string) []string {
	for len(values) < length {
		values = append(values, with)
	}
	return values
}

// page returns the metrics of a member, or "" if it does not answer.
func (r *recorder) page(m *cluster.Member) string {
	resp, err := r.client.Get(m.ClientURL() + "/metrics")
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return ""
	}
	return string(text)
}

func newRecorder(c *cluster.Cluster, wanted string) *recorder {
	host := c.Network().Host("127.0.9.9")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	r := &recorder{members: c.Members(), wanted: wanted, values: map[string][]string{}}
	r.client.Transport = &http.Transport{DialContext: dial, DisableCompression: true}
	r.client.Timeout = 10 * time.Second
	return r
}
