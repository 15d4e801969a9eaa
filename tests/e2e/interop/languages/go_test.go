package languages

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// virtualCluster is a cluster in a process of its own.
type virtualCluster struct {
	Endpoints []string
	Control   string
}

// startVirtual starts a cluster that ends with the test.
func startVirtual(t *testing.T) *virtualCluster {
	t.Helper()
	cmd := exec.Command("upkeep", "local", "--virtual", "--json")
	input, err := cmd.StdinPipe()
	check(t, err)
	output, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = input.Close() // `upkeep local` ends when its input is closed
		_ = cmd.Wait()
	})
	c := &virtualCluster{}
	check(t, json.NewDecoder(output).Decode(c))
	return c
}

func (c *virtualCluster) client(t *testing.T) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints})
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// post sends a command, such as /kill/1.
func (c *virtualCluster) post(t *testing.T, command string) {
	t.Helper()
	if code, text := proc.Post(t, c.Control+command, "", ""); code != http.StatusOK {
		t.Fatalf("%s: %s", command, text)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lead makes an instance of a service the leader, with a lease of 15 seconds. It blocks while another instance leads.
func lead(t *testing.T, client *clientv3.Client, name string) *concurrency.Election {
	t.Helper()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(15))
	check(t, err)
	election := concurrency.NewElection(session, "scheduler")
	check(t, election.Campaign(t.Context(), name))
	return election
}

func TestAnotherInstanceLeadsAfterACrash(t *testing.T) {
	t.Parallel()
	c := startVirtual(t)
	client := c.client(t)
	a := lead(t, client, "a")
	check(t, client.Close()) // ends the renewal of the lease, as a crash would
	c.post(t, "/advance?until=key-gone&key="+a.Key())
	lead(t, c.client(t), "b")
}

func TestLeaderKeepsLeadingDuringAFailover(t *testing.T) {
	t.Parallel()
	c := startVirtual(t)
	a := lead(t, c.client(t), "a")
	c.post(t, "/kill/1")
	c.post(t, "/advance?until=leader")
	check(t, a.Proclaim(t.Context(), "a"))
}

func TestWatchContinuesAfterACompaction(t *testing.T) {
	t.Parallel()
	c := startVirtual(t)
	client := c.client(t)
	var first int64
	for i := range 3 {
		put, err := client.Put(t.Context(), "interval", fmt.Sprintf("%d0s", i+1))
		check(t, err)
		if i == 0 {
			first = put.Header.Revision
		}
	}
	c.post(t, "/compact")
	compacted := <-client.Watch(t.Context(), "interval", clientv3.WithRev(first+1))
	if !errors.Is(compacted.Err(), rpctypes.ErrCompacted) {
		t.Fatal(compacted.Err())
	}
	event := <-client.Watch(t.Context(), "interval", clientv3.WithRev(compacted.CompactRevision))
	if value := string(event.Events[0].Kv.Value); value != "30s" {
		t.Errorf("the interval is %s, not 30s", value)
	}
}
