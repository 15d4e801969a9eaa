package inspect_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// insides returns a client of a member's inspection service.
func insides(m *cluster.Member) inspectpb.InspectClient {
	return inspectpb.NewInspectClient(m.Client().ActiveConnection())
}

func logOf(t *testing.T, m *cluster.Member, r *inspectpb.LogRequest) *inspectpb.LogResponse {
	t.Helper()
	resp, err := insides(m).Log(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// clientKinds lists the kinds of requests that these tests send.
var clientKinds = []string{"Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseRevoke", "Compaction"}

// lines returns the client requests in a log, each with the revision that it created: "-" for none, "?" if unknown.
func lines(r *inspectpb.LogResponse) (out []string) {
	for _, e := range r.Entries {
		for _, c := range e.Commands {
			if !slices.Contains(clientKinds, c.Kind) {
				continue
			}
			made := "?"
			if c.Known {
				made = "-"
			}
			if c.Revision > 0 {
				made = fmt.Sprint(c.Revision)
			}
			out = append(out, made+" "+c.Text)
		}
	}
	return out
}

// session sends requests one after another. It collects the expected results of the function lines in the field want.
type session struct {
	t        *testing.T
	client   *clientv3.Client
	revision int64
	want     []string
}

// record records a request and the revision in its response. If this revision is new, the request has created it.
func (s *session) record(text string, revision int64, err error) {
	s.t.Helper()
	made := "-"
	if err == nil && revision > s.revision {
		made, s.revision = fmt.Sprint(revision), revision
	}
	s.want = append(s.want, made+" "+text)
}

func (s *session) put(key, value string, opts ...clientv3.OpOption) {
	s.t.Helper()
	text := fmt.Sprintf("put %s (%d bytes)", key, len(value))
	resp, err := s.client.Put(s.t.Context(), key, value, opts...)
	if err != nil {
		s.record(text+" with lease 5", 0, err)
		return
	}
	s.record(text, resp.Header.Revision, nil)
}

func (s *session) del(key string) {
	s.t.Helper()
	resp, err := s.client.Delete(s.t.Context(), key)
	if err != nil {
		s.t.Fatal(err)
	}
	s.record("delete "+key, resp.Header.Revision, nil)
}

// create puts a key if it does not exist. Otherwise, it deletes another key, which does not exist.
func (s *session) create(key string) {
	s.t.Helper()
	resp, err := s.client.Txn(s.t.Context()).If(clientv3.Compare(clientv3.Version(key), "=", 0)).
		Then(clientv3.OpPut(key, "new")).Else(clientv3.OpDelete("never")).Commit()
	if err != nil {
		s.t.Fatal(err)
	}
	s.record(fmt.Sprintf("if %s matches: put %s (3 bytes); else: delete never", key, key), resp.Header.Revision, nil)
}

func (s *session) compact() {
	s.t.Helper()
	if _, err := s.client.Compact(s.t.Context(), s.revision); err != nil {
		s.t.Fatal(err)
	}
	s.want = append(s.want, fmt.Sprintf("- compact at revision %d", s.revision))
}

func (s *session) leased(id clientv3.LeaseID) {
	s.t.Helper()
	grant, err := s.client.Grant(s.t.Context(), 1000)
	if err != nil {
		s.t.Fatal(err)
	}
	s.want = append(s.want, fmt.Sprintf("- grant lease %x of 1000 s", uint64(grant.ID)))
	resp, err := s.client.Put(s.t.Context(), "leased", "12", clientv3.WithLease(grant.ID))
	if err != nil {
		s.t.Fatal(err)
	}
	s.record(fmt.Sprintf("put leased (2 bytes) with lease %x", uint64(grant.ID)), resp.Header.Revision, nil)
	revoked, err := s.client.Revoke(s.t.Context(), grant.ID)
	if err != nil {
		s.t.Fatal(err)
	}
	s.record(fmt.Sprintf("revoke lease %x and delete its keys", uint64(grant.ID)), revoked.Header.Revision, nil)
}

func (s *session) all() {
	s.t.Helper()
	s.put("a", "10")
	s.put("a", "10")
	s.del("nothing")
	s.create("a")
	s.del("a")
	s.del("a")
	s.create("a")
	s.create("a")
	s.put("refused", "12", clientv3.WithLease(5))
	s.leased(7)
	s.put("b", "20")
}

// TestLogNamesRevisions checks that the log of every member shows which revision each request created, even before a compaction.
func TestLogNamesRevisions(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		s := &session{t: t, client: c.Client(), revision: 1}
		s.all()
		s.compact()
		s.all()
		c.WaitApplied()
		for _, m := range c.Members() {
			resp := logOf(t, m, &inspectpb.LogRequest{Limit: 1000})
			if got := lines(resp); !slices.Equal(got, s.want) {
				t.Errorf("%s:\n%s\nwant\n%s", m.Name, strings.Join(got, "\n"), strings.Join(s.want, "\n"))
			}
			if resp.Revisions.Current != s.revision {
				t.Errorf("%s is at revision %d, want %d", m.Name, resp.Revisions.Current, s.revision)
			}
		}
	})
}

// TestLogNamesRevisionsOfBatches: requests that share an entry each have their own revision.
func TestLogNamesRevisionsOfBatches(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1))
		var answered sync.Map
		var clients sync.WaitGroup
		for i := range 100 {
			clients.Go(func() {
				key := fmt.Sprintf("k%d", i)
				if i%3 == 0 {
					if _, err := c.Client().Delete(context.Background(), key); err != nil {
						t.Error(err)
					}
					answered.Store("delete "+key, int64(0))
					return
				}
				resp, err := c.Client().Put(context.Background(), key, "12")
				if err != nil {
					t.Error(err)
					return
				}
				answered.Store("put "+key+" (2 bytes)", resp.Header.Revision)
			})
		}
		clients.Wait()
		batches, found := 0, 0
		for _, e := range logOf(t, c.Member(0), &inspectpb.LogRequest{Limit: 1000}).Entries {
			if e.Kind == "batch" {
				batches++
			}
			for _, command := range e.Commands {
				want, ok := answered.Load(command.Text)
				if !ok {
					continue
				}
				found++
				if !command.Known || command.Revision != want {
					t.Errorf("%s: revision is %d, but the response had %d", command.Text, command.Revision, want)
				}
			}
		}
		if found != 100 || batches == 0 {
			t.Errorf("found %d of 100 requests, in %d batches", found, batches)
		}
	})
}

// TestLogFromFiles checks that the log is complete if its older entries are no longer in memory, but in several log files.
func TestLogFromFiles(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t, cluster.Members(1), cluster.Configure(func(c *config.Config) { c.SnapshotCatchUpEntries = 10 }))
		m, want := c.Member(0), []string(nil)
		for i := range 100 {
			value := strings.Repeat("v", 100_000) // a segment of the log has 4 MiB, so the values fill several segments
			want = append(want, fmt.Sprintf("%d put k%d (100000 bytes)", c.Put(fmt.Sprintf("k%d", i), value), i))
		}
		time.Sleep(time.Minute)
		c.Put("last", "12")
		resp := logOf(t, m, &inspectpb.LogRequest{Limit: 1000})
		if got := lines(resp); !slices.Equal(got[:100], want) {
			t.Errorf("%q", got)
		}
		if first := resp.Entries[0].Index; first != 1 || resp.Files[1].Kind != "segment" {
			t.Errorf("from entry %d on, %v", first, resp.Files)
		}
		middle := resp.Entries[50]
		if part := logOf(t, m, &inspectpb.LogRequest{FirstIndex: middle.Index, Limit: 2}); len(part.Entries) != 2 ||
			part.Entries[0].Commands[0].Text != middle.Commands[0].Text {
			t.Errorf("%v", part.Entries)
		}
	})
}
