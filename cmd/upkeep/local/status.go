package local

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/upkeep-kv/upkeep/cmd/internal/statustable"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/etcdmembers"
)

// probeHealth returns a function that blocks until the member's /health endpoint reports that it is healthy.
func probeHealth(config *tls.Config) func(ctx context.Context, s spec) error {
	client := &http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}}
	return func(ctx context.Context, s spec) error { return awaitHealth(ctx, client, s) }
}

func awaitHealth(ctx context.Context, client *http.Client, s spec) error {
	const pause = 50 * time.Millisecond
	for {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.servedURL()+"/health?exclude=NOSPACE", nil)
		if err != nil {
			return err
		}
		if response, err := client.Do(request); err == nil {
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return nil
			}
		}
		if err := routine.Await(ctx, time.After(pause)); err != nil {
			return err
		}
	}
}

// statusTable formats the members and their status for a terminal of 80 columns. It shows only ports; the banner has the full URLs.
func statusTable(members []control.Member, status []verbs.MemberStatus) string {
	rows := []string{"member\tstate\tpid\tports\trole\trevision\tdb size\tin use\talarms"}
	for _, m := range status {
		pid, ports := "-", statustable.Port(m.ClientURL)+","+statustable.Port(m.PeerURL)
		if i := slices.IndexFunc(members, func(p control.Member) bool { return p.Number == m.Number }); i >= 0 && members[i].PID > 0 {
			pid = fmt.Sprint(members[i].PID)
		}
		cells := []string{m.Name, m.State, pid, ports, cmp.Or(m.Role, "-"), statustable.Figures(m), strings.Join(m.Alarms, ",")}
		rows = append(rows, strings.Join(cells, "\t"))
	}
	return statustable.Format(rows)
}

// dial returns a connection to a member.
func dial(address string, config *tls.Config, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	options = append(options, grpc.WithTransportCredentials(security), grpc.WithNoProxy(), grpc.WithUnaryInterceptor(etcdmembers.ByEtcdsName))
	return grpc.NewClient(address, options...)
}

// bannerText returns the banner, which lists the members and shows how to connect to them. console is the URL of the
// console, or "" without a console.
func bannerText(p palette, o *options, specs []spec, ctl, console string) string {
	var b strings.Builder
	addresses := make([]string, len(specs))
	title := fmt.Sprintf("A cluster of %d on this machine, data in %s", len(specs), filepath.Clean(o.dataDir))
	if o.virtual {
		title = fmt.Sprintf("A cluster of %d in virtual time", len(specs))
	}
	if o.like != "" {
		title += ", like " + o.like
	}
	fmt.Fprintf(&b, "\n%s\n\n", p.paint(styleBold, title))
	for i, s := range specs {
		if addresses[i] = s.clientAddress(); o.tls {
			addresses[i] = s.clientURL()
		}
		peers := "   peers " + s.peerURL()
		// In virtual time, the network between the members is in memory, so nobody else can use their peer URLs.
		if o.virtual {
			peers = ""
		}
		fmt.Fprintf(&b, "  %s clients %s%s\n", p.member(s.number, s.name), s.clientURL(), peers)
	}
	if console != "" {
		fmt.Fprintf(&b, "\nInspect and control it in a browser on this machine:\n\n  %s\n", console)
	}
	fmt.Fprintf(&b, "\nUse it from another terminal (etcdctl works too):\n\n")
	fmt.Fprintf(&b, "  export ETCDCTL_ENDPOINTS=%s\n", strings.Join(addresses, ","))
	curl := "curl "
	if o.tls {
		files := certificatesIn(absolute(o.dataDir))
		fmt.Fprintf(&b, "  export ETCDCTL_CACERT=%s\n  export ETCDCTL_CERT=%s\n  export ETCDCTL_KEY=%s\n",
			quoted(files.authority), quoted(files.clientCert), quoted(files.clientKey))
		curl = `curl --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" `
	}
	for _, command := range []string{"put greeting hello", "get greeting", "endpoint status -w table", "defrag"} {
		fmt.Fprintf(&b, "  %s %s\n", ctl, command)
	}
	// The command "snapshot save" accepts only one endpoint.
	endpointSetting := ""
	if len(specs) > 1 {
		endpointSetting = "ETCDCTL_ENDPOINTS=" + addresses[0] + " "
	}
	fmt.Fprintf(&b, "  %s%s snapshot save backup.db\n", endpointSetting, ctl)
	b.WriteString("\n  " + curl + specs[0].clientURL() + "/health\n")
	if o.virtual {
		b.WriteString("\nType status, advance 2h, kill N, reset, a number to start a member that has\nended, or help. Ctrl-C stops all.\n")
	} else {
		b.WriteString("\nType status, kill N, pause N, resume N, a number to start a member that has\nended, or help. Ctrl-C stops all.\n")
	}
	return b.String()
}

// absolute returns the absolute path of a file, for use in a terminal with another working directory.
func absolute(path string) string {
	if whole, err := filepath.Abs(path); err == nil {
		return whole
	}
	return path
}

// quoted quotes text for use as one word in a shell.
func quoted(word string) string {
	if !strings.ContainsFunc(word, func(r rune) bool { return strings.ContainsRune(" \t'\"\\$&;()<>|*?[]#~`!", r) }) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
