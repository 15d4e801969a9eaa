package cluster_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// browser returns an HTTP client on the cluster's network, and its dial function.
func browser(t *testing.T, c *cluster.Cluster) (*http.Client, func(ctx context.Context, address string) (net.Conn, error)) {
	dial := c.Network().Host(cluster.ClientHost).Dial
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return dial(ctx, address)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}, dial
}

func request(t *testing.T, client *http.Client, method, url, body string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	must(t, err)
	response, err := client.Do(r)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return fmt.Sprintf("%d %s", response.StatusCode, strings.TrimSpace(string(text)))
}

// A member that has lost its peers fails its health checks, but still serves the requests that it can answer alone.
func TestHTTPWithoutLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(3))
		client, _ := browser(t, c)
		alone := c.Member(0)
		url := alone.ClientURL()
		if got := request(t, client, "POST", url+"/v3/kv/put", `{"key":"Zm9v","value":"YmFy"}`); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
		if got := request(t, client, "GET", url+"/health", ""); got != `200 {"health":"true","reason":""}` {
			t.Fatal(got)
		}
		c.Partition(alone)
		time.Sleep(time.Minute)
		for _, check := range []struct{ method, path, body, want string }{
			{"GET", "/health", "", `503 {"health":"false","reason":"RAFT NO LEADER"}`},
			{"GET", "/health?serializable=true", "", `200 {"health":"true","reason":""}`},
			{"GET", "/livez", "", "200 ok"},
			{"GET", "/readyz?exclude=linearizable_read", "", "200 ok"},
			{"GET", "/readyz/linearizable_read", "", "503 [-]linearizable_read failed: etcdserver: request timed out"},
			{"POST", "/v3/kv/range", `{"key":"Zm9v","serializable":true}`, "200 "},
			{"POST", "/v3/kv/range", `{"key":"Zm9v"}`, "503 "},
			{"POST", "/v3/kv/put", `{"key":"Zm9v"}`, "504 "},
		} {
			if got := request(t, client, check.method, url+check.path, check.body); !strings.HasPrefix(got, check.want) {
				t.Errorf("%s %s: %s, want %s", check.method, check.path, got, check.want)
			}
		}
		c.Heal()
		time.Sleep(time.Minute)
		if got := request(t, client, "GET", url+"/readyz", ""); got != "200 ok" {
			t.Error(got)
		}
	})
}

// Idle connections are closed after some minutes. Streams stay open.
func TestHTTPIdle(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		client, dial := browser(t, c)
		address := strings.TrimPrefix(c.Member(0).ClientURL(), "http://")
		ended := make(chan string, 3)
		for sent, most := range map[string]time.Duration{
			"":                                       3 * time.Minute, // the client does not even send the first bytes
			"POST /v3/kv/range HTTP/1.1\r\nHost: ":   6 * time.Minute,
			"GET /livez HTTP/1.1\r\nHost: m\r\n\r\n": 11 * time.Minute, // the client sends nothing after this request
		} {
			conn, err := dial(t.Context(), address)
			must(t, err)
			go func() {
				start := time.Now()
				_, _ = io.WriteString(conn, sent)
				_, err := io.Copy(io.Discard, conn)
				if took := time.Since(start); took > most {
					ended <- fmt.Sprintf("%.20q: closed after %v, %v; want %v at most", sent, took, err, most)
				} else {
					ended <- ""
				}
				conn.Close()
			}()
		}
		stream, err := client.Post(c.Member(0).ClientURL()+"/v3/watch", "", strings.NewReader(`{"create_request":{"key":"Zm9v"}}`))
		must(t, err)
		defer stream.Body.Close()
		lines := bufio.NewScanner(stream.Body)
		if !lines.Scan() || !strings.Contains(lines.Text(), `"created":true`) {
			t.Fatalf("%q, %v", lines.Text(), lines.Err())
		}
		for range 3 {
			if text := <-ended; text != "" {
				t.Error(text)
			}
		}
		time.Sleep(20 * time.Minute)
		c.Put("foo", "bar")
		if !lines.Scan() || !strings.Contains(lines.Text(), `"value":"YmFy"`) {
			t.Errorf("after a while: %q, %v", lines.Text(), lines.Err())
		}
	})
}

// Many large puts at once must all succeed, although the member has memory for only some of them at a time.
func TestLargeHTTPPuts(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		client, _ := browser(t, c)
		client.Timeout = time.Minute
		body := fmt.Sprintf(`{"key":"Zm9v","value":"%s"}`, strings.Repeat("YmFy", 1<<18))
		var puts sync.WaitGroup
		for range 40 {
			puts.Go(func() {
				response, err := client.Post(c.Member(0).ClientURL()+"/v3/kv/put", "application/json", strings.NewReader(body))
				if err != nil {
					t.Error(err)
					return
				}
				response.Body.Close()
				if response.StatusCode != http.StatusOK {
					t.Error(response.Status)
				}
			})
		}
		puts.Wait()
	})
}

// A member that starts without quorum answers probes and scrapes, and nothing else.
func TestHTTPBeforeQuorum(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		client, _ := browser(t, c)
		client.Timeout = time.Minute
		m := c.Member(0)
		time.Sleep(time.Second) // until its database records that it has served; a new member lets requests wait
		c.Partition(m)
		m.Kill()
		m.Launch()
		time.Sleep(10 * time.Second)
		const refused = "503 this member serves no clients yet"
		for path, want := range map[string]string{
			"/metrics": "200 # HELP", "/version": "200 {", "/livez": "200 ok", "/livez/serializable_read": "200 ok",
			"/health": `503 {"health":"false","reason":"RAFT NO LEADER"}`, "/readyz": "503 ",
			"/debug/vars": refused, "/console/": refused, "/v3/kv/range": refused, "/livez/../debug/vars": refused,
		} {
			if got := request(t, client, "GET", m.ClientURL()+path, ""); !strings.HasPrefix(got, want) {
				t.Errorf("%s: %.100s, want %s", path, got, want)
			}
		}
		c.Heal()
		m.WaitReady()
		if got := request(t, client, "POST", m.ClientURL()+"/v3/kv/range", `{"key":"Zm9v"}`); got[:3] != "200" {
			t.Errorf("with quorum: %s", got)
		}
	})
}

// While the members of a new cluster wait for each other, they answer probes. Requests of clients wait for the cluster.
func TestHTTPOfNewMemberWaits(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(3))
		client, _ := browser(t, c)
		client.Timeout = time.Minute
		for _, m := range c.Members() {
			m.Kill()
			m.Wipe()
		}
		first := c.Member(0)
		first.Launch()
		time.Sleep(10 * time.Second)
		if got := request(t, client, "GET", first.ClientURL()+"/health", ""); !strings.Contains(got, "RAFT NO LEADER") {
			t.Errorf("/health: %s", got)
		}
		var put sync.WaitGroup
		put.Go(func() {
			if got := request(t, client, "POST", first.ClientURL()+"/v3/kv/put", `{"key":"Zm9v"}`); got[:3] != "200" {
				t.Errorf("the put has not waited: %s", got)
			}
		})
		time.Sleep(10 * time.Second)
		c.Member(1).Launch()
		c.Member(2).Launch()
		put.Wait()
	})
}
