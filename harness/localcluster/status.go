//go:build !js

package localcluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/harness/statustable"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// awaitHealth blocks until the member at a URL is healthy, apart from alarms.
func awaitHealth(ctx context.Context, config *tls.Config, url string) error {
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}
	client := &http.Client{Timeout: time.Second, Transport: transport}
	const pause = 50 * time.Millisecond
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/health?exclude=NOSPACE", nil)
		if err != nil {
			return err
		}
		if response, err := client.Do(request); err == nil {
			reason, _ := io.ReadAll(response.Body) // after an error, the next attempt decides
			response.Body.Close()
			if response.StatusCode == http.StatusOK || bytes.Contains(reason, []byte("ALARM CORRUPT")) {
				return nil
			}
		}
		if err := routine.Await(ctx, time.After(pause)); err != nil {
			return err
		}
	}
}

// statusTable formats the members and their status for a terminal of 80 columns. It shows only ports; the banner has
// the full URLs.
func statusTable(members []control.Member, status []verbs.MemberStatus, size func(uint64) string) string {
	rows := []string{"member\tstate\tpid\tports\trole\trevision\tdb size\tin use\talarms"}
	for _, m := range status {
		pid, ports := "-", statustable.Port(m.ClientURL)+","+statustable.Port(m.PeerURL)
		if i := slices.IndexFunc(members, func(p control.Member) bool { return p.Number == m.Number }); i >= 0 && members[i].PID > 0 {
			pid = fmt.Sprint(members[i].PID)
		}
		cells := []string{
			m.Name, m.State, pid, ports, cmp.Or(m.Role, "-"), statustable.Figures(m, size), strings.Join(m.Alarms, ","),
		}
		rows = append(rows, strings.Join(cells, "\t"))
	}
	return statustable.Format(rows)
}
