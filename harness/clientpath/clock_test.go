package clientpath_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/harness/engine"
	. "github.com/upkeep-kv/upkeep/tests/support/enginetest"
)

// TestFrozenClock checks that time passes only for requests that need it.
func TestFrozenClock(t *testing.T) {
	c, client := Start(t, Frozen)
	begin := *Status(t, c).Time
	watch := client.Watch(Request(t), "a", clientv3.WithPrefix())
	for i := range 50 {
		Put(t, client, fmt.Sprint("a", i))
	}
	for seen := 0; seen < 50; {
		response := <-watch
		if response.Err() != nil {
			t.Fatal(response.Err())
		}
		seen += len(response.Events)
	}
	if passed := Status(t, c).Time.Sub(begin); passed > 100*time.Millisecond {
		t.Errorf("%v passed for 50 puts", passed)
	}
	for _, m := range Status(t, c).Members {
		if m.Role == "leader" {
			Do(t, c, "kill "+m.Name)
		}
	}
	// Use a new client. The old one may not have noticed yet that its connection has ended.
	Put(t, Connect(t, c), "needs an election")
	response, err := http.Get("http://" + c.Endpoints()[0] + "/health")
	if err == nil {
		response.Body.Close()
	}
	before := *Status(t, c).Time
	if passed := before.Sub(begin).Round(time.Millisecond); passed < time.Second || passed > time.Minute {
		t.Errorf("%v passed for an election", passed)
	}
	time.Sleep(100 * time.Millisecond) // virtual time must not pass meanwhile
	if passed := Status(t, c).Time.Sub(before); passed > time.Millisecond {
		t.Errorf("%v passed without a request", passed)
	}
}

func TestClockFollowsRealTime(t *testing.T) {
	real := time.Now() // before the start: on a busy machine, virtual time may lag at first, and then catch up
	c, _ := Start(t, func(s *engine.Settings) { s.Speed = 100 })
	begin := *Status(t, c).Time
	const minute = time.Minute
	for Status(t, c).Time.Sub(begin) < minute {
		if time.Since(real) > minute {
			t.Fatal("virtual time is slower than real time")
		}
		time.Sleep(10 * time.Millisecond) // in real time
	}
	if passed := time.Since(real); passed < minute/200 {
		t.Errorf("a minute passed in %v at a speed of 100", passed)
	}
}

// TestUndeliveredRequestLeavesTheClock sends HTTP requests that cannot reach the member, on an old and a new
// connection.
func TestUndeliveredRequestLeavesTheClock(t *testing.T) {
	c, _ := Start(t, Frozen)
	endpoint, _, _ := strings.Cut(Do(t, c, "client a"), ",")
	send := func(conn net.Conn) net.Conn {
		Must(fmt.Fprint(conn, "GET /version HTTP/1.1\r\nHost: member\r\n\r\n"))
		return conn
	}
	receive := func(conn net.Conn) {
		Must(io.Copy(io.Discard, Must(http.ReadResponse(bufio.NewReader(conn), nil)).Body))
	}
	for fault, end := range map[string]string{"isolate a": "heal", "pause 1": "resume 1"} {
		old := send(Must(net.Dial("tcp", endpoint)))
		receive(old)
		Do(t, c, fault)
		before := *Status(t, c).Time
		conns := []net.Conn{send(old), send(Must(net.Dial("tcp", endpoint)))}
		time.Sleep(200 * time.Millisecond) // virtual time must not pass meanwhile
		if passed := Status(t, c).Time.Sub(before); passed > time.Second {
			t.Errorf("after %s, %v passed", fault, passed)
		}
		Do(t, c, end)
		for _, conn := range conns {
			receive(conn)
			conn.Close()
		}
	}
}

func TestHTTPRequestGetsTheTimeThatItNeeds(t *testing.T) {
	c, _ := Start(t, Frozen)
	Do(t, c, "message-delay 50ms")
	request := Must(http.NewRequestWithContext(Request(t), http.MethodGet, "http://"+c.Endpoints()[0]+"/health", nil))
	response := Must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Error(response.Status)
	}
}
