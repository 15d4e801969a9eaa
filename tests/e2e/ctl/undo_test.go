package ctl

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// modelKeys is the number of keys in the random tests. An undo of all of them needs several transactions.
const modelKeys = 400

// mistakes writes at random to a server, and keeps a model of its keys.
type mistakes struct {
	t        *testing.T
	endpoint string
	client   *clientv3.Client
	random   *rand.Rand
	keys     map[string]string
	revision int64 // of the last write
}

func onBothServers(t *testing.T, test func(*testing.T, *mistakes)) {
	if testing.Short() {
		t.Skip("is slow")
	}
	t.Parallel()
	for name, start := range map[string]starter{"Upkeep": startUpkeep, "etcd": startEtcd} {
		t.Run(name, func(t *testing.T) {
			a := freeAddresses(t, 1)
			start(t, a)
			client, err := clientv3.New(clientv3.Config{Endpoints: a.client})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			seed, _ := longrun.Seed(t, 1)
			test(t, &mistakes{t, a.endpoints(), client, rand.New(rand.NewPCG(seed, 0)), map[string]string{}, 1})
		})
	}
}

// write makes one random transaction, and returns the keys that it has changed.
func (m *mistakes) write() (changed []string) {
	var ops []clientv3.Op
	first := m.random.IntN(modelKeys)
	for i := first; i < min(modelKeys, first+1+m.random.IntN(100)); i++ {
		key := fmt.Sprintf("%03d", i)
		if _, exists := m.keys[key]; exists && m.random.IntN(2) == 0 {
			ops = append(ops, clientv3.OpDelete(key))
			delete(m.keys, key)
		} else {
			m.keys[key] = strings.Repeat("\x00", m.random.IntN(4)) // values recur, and may be empty
			ops = append(ops, clientv3.OpPut(key, m.keys[key]))
		}
		changed = append(changed, key)
	}
	m.commit(ops...)
	return changed
}

func (m *mistakes) commit(ops ...clientv3.Op) {
	resp, err := m.client.Txn(m.t.Context()).Then(ops...).Commit()
	if err != nil {
		m.t.Error(err)
		return
	}
	m.revision = resp.Header.Revision
}

// disturb puts and deletes single keys until ctx ends. It returns the last value of each, or nil after a deletion.
func (m *mistakes) disturb(ctx context.Context, random *rand.Rand) map[string]*string {
	last := map[string]*string{}
	for ctx.Err() == nil && len(last) < modelKeys/4 {
		key := fmt.Sprintf("%03d", random.IntN(modelKeys))
		m.commit(clientv3.OpPut(key, "concurrent"))
		last[key] = new("concurrent")
		if random.IntN(2) == 0 {
			m.commit(clientv3.OpDelete(key))
			last[key] = nil
		}
	}
	return last
}

func (m *mistakes) ctl(args ...string) (code int, output string) {
	var out, errOut bytes.Buffer
	code = command.Run(append(args, "--endpoints", m.endpoint, "--command-timeout", "1m"), nil, &out, &errOut)
	if code != 0 && errOut.Len() > 0 {
		m.t.Fatalf("%s: %s", args, &errOut)
	}
	return code, out.String()
}

func TestUndoMatchesItsModel(t *testing.T) {
	onBothServers(t, func(t *testing.T, m *mistakes) {
		for range 20 {
			m.write()
			want, first := maps.Clone(m.keys), m.revision+1 // want begins as the state before the mistake
			for range 1 + m.random.IntN(10) {
				m.write()
			}
			span, prefix := fmt.Sprint(first, "..", m.revision), []string{"", "", "1"}[m.random.IntN(3)]
			stays := map[string]bool{}
			for range m.random.IntN(3) {
				for _, key := range m.write() {
					stays[key] = true
				}
			}
			for i := range modelKeys {
				if key := fmt.Sprintf("%03d", i); stays[key] || !strings.HasPrefix(key, prefix) {
					delete(want, key)
					if value, exists := m.keys[key]; exists {
						want[key] = value
					}
				}
			}
			output, concurrent := m.undoBesideWriter(span, prefix)
			for key, value := range concurrent { // whether before or after the undo, such a write stays
				if delete(want, key); value != nil {
					want[key] = *value
				}
			}
			m.keys = want
			m.compare(output)
		}
	})
}

func (m *mistakes) undoBesideWriter(span, prefix string) (output string, concurrent map[string]*string) {
	ctx, stop := context.WithCancel(m.t.Context())
	var writer sync.WaitGroup
	random := rand.New(rand.NewPCG(m.random.Uint64(), 0))
	writer.Go(func() { concurrent = m.disturb(ctx, random) })
	code, output := m.ctl("undo", span, "--prefix", prefix)
	stop()
	writer.Wait()
	if skipped := strings.Contains(output, "skipped "); skipped != (code == 6) {
		m.t.Errorf("exit code %d after:\n%s", code, output)
	}
	return output, concurrent
}

func (m *mistakes) compare(output string) {
	resp, err := m.client.Get(m.t.Context(), "", clientv3.WithPrefix())
	if err != nil {
		m.t.Fatal(err)
	}
	got := map[string]string{}
	for _, kv := range resp.Kvs {
		got[string(kv.Key)] = string(kv.Value)
	}
	if !maps.Equal(got, m.keys) {
		m.t.Fatalf("the store has\n%q\nand the model\n%q\nafter:\n%s", got, m.keys, output)
	}
}

func TestDiffOfRevisionsEqualsThatOfTheirSnapshots(t *testing.T) {
	onBothServers(t, func(t *testing.T, m *mistakes) {
		type saved struct {
			revision, file string
			keys           map[string]string
		}
		var states []saved
		for range 4 {
			for range 1 + m.random.IntN(10) {
				m.write()
			}
			s := saved{fmt.Sprint(m.revision), filepath.Join(t.TempDir(), "s.db"), maps.Clone(m.keys)}
			m.ctl("snapshot", "save", s.file)
			states = append(states, s)
		}
		for _, from := range states {
			for _, to := range states {
				want := differences(from.keys, to.keys)
				code, got := m.ctl("diff", from.revision, to.revision, "--keys-only")
				if got != want || code != min(len(want), 1) {
					t.Fatalf("diff %s %s has the exit code %d, and prints\n%s\nwant\n%s",
						from.revision, to.revision, code, got, want)
				}
				prefix := []string{"", "2"}[m.random.IntN(2)]
				_, want = m.ctl("diff", from.revision, to.revision, "-w", "json", "--prefix", prefix)
				for _, other := range []string{to.file, to.revision} {
					if _, got := m.ctl("diff", from.file, other, "-w", "json", "--prefix", prefix); got != want {
						t.Fatalf("the snapshot of %s and %s differ in\n%s\nwant\n%s", from.revision, other, got, want)
					}
				}
			}
		}
	})
}

// differences returns the expected output of diff --keys-only.
func differences(from, to map[string]string) (lines string) {
	for i := range modelKeys {
		key := fmt.Sprintf("%03d", i)
		before, existed := from[key]
		switch after, exists := to[key]; {
		case existed && !exists:
			lines += "deleted " + key + "\n"
		case exists && !existed:
			lines += "added " + key + "\n"
		case before != after:
			lines += "changed " + key + "\n"
		}
	}
	return lines
}
