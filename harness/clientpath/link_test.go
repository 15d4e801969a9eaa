package clientpath_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/harness/engine"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// TestRequestsAfterKill checks that the command "kill" returns only after the clients have noticed the end of the member, so that their
// next requests go to another one. An idle HTTP/1 client does not notice it, and must not delay the command.
func TestRequestsAfterKill(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	c, _ := Start(t, func(s *engine.Settings) { s.Speed, s.HangUpTime = 0, time.Hour })
	for round := range 30 {
		victim := round%3 + 1
		client := ConnectTo(t, c, victim)
		Put(t, client, "connects to the member")
		idle, err := net.Dial("tcp", c.Endpoints()[victim-1])
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(idle, "GET /version HTTP/1.1\r\nHost: member\r\n\r\n")
		if _, err := idle.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		client.SetEndpoints(c.Endpoints()...)
		stop := context.AfterFunc(Request(t), func() { idle.Close() })
		Do(t, c, fmt.Sprint("kill ", victim))
		if !stop() {
			t.Fatal("kill has waited for an idle client")
		}
		Put(t, client, "goes to another member")
		client.Close()
		idle.Close()
		Do(t, c, fmt.Sprint("start ", victim))
	}
}

// TestIdleConnections checks that members do not close client connections that are idle for hours of virtual time.
func TestIdleConnections(t *testing.T) {
	c, client := Start(t, func(s *engine.Settings) { s.Members = 1 })
	watch := client.Watch(Request(t), "a")
	address := c.Endpoints()[0]
	silent, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ask := func() {
		t.Helper()
		if _, err := fmt.Fprintf(silent, "GET /version HTTP/1.1\r\nHost: %s\r\n\r\n", address); err != nil {
			t.Fatal(err)
		}
		answer := make([]byte, 1000)
		if n, err := silent.Read(answer); err != nil || !strings.Contains(string(answer[:n]), "200 OK") {
			t.Fatalf("%s, %v", answer[:n], err)
		}
	}
	ask()
	// This gRPC client never answers pings.
	mute, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	if _, err := io.WriteString(mute, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"); err != nil {
		t.Fatal(err)
	}
	Do(t, c, "advance 3h")
	ask()
	Put(t, client, "a")
	if response := <-watch; len(response.Events) != 1 {
		t.Errorf("the watcher received %+v", response)
	}
	if err := mute.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, mute); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection of a client that does not answer pings ended with %v", err)
	}
}

// TestLargeValues moves more data than the buffers of a connection hold, in both directions.
func TestLargeValues(t *testing.T) {
	c, client := Start(t, Frozen)
	value := strings.Repeat("v", 1<<20)
	for i := range 8 {
		if _, err := client.Put(Request(t), fmt.Sprint("k", i), value); err != nil {
			t.Fatal(err)
		}
	}
	if n := Count(t, client, "k"); n != 8 {
		t.Errorf("%d keys", n)
	}
	response, err := http.Post("http://"+c.Endpoints()[1]+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"aw==","range_end":"bA=="}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || len(text) < 8<<20 {
		t.Errorf("%d bytes, %v", len(text), err)
	}
}
