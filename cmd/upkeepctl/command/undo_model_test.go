package command

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

const undoModelKeys, undoModelTxnOps = 40, 4

// modelValue is a value with its lease. The zero value stands for a missing key.
type modelValue struct {
	text  string
	lease clientv3.LeaseID
}

// undoModel makes random mistakes, and predicts the keys after their undo.
type undoModel struct {
	operator
	random   *rand.Rand
	lease    clientv3.LeaseID
	keys     map[string]modelValue
	written  map[string]bool // since the mistake
	revision int64
}

// tests/e2e/ctl has a model for concurrent writers, which also runs on etcd.
func TestUndoMatchesItsModelFromAnySource(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	seed, _ := longrun.Seed(t, 1)
	backups := t.TempDir()
	asOperator(t, func(t *testing.T, o operator) {
		m := &undoModel{
			operator: o, random: rand.New(rand.NewPCG(seed, 0)),
			keys: map[string]modelValue{}, written: map[string]bool{},
		}
		granted, err := m.client().Grant(t.Context(), 1_000_000)
		if err != nil {
			t.Fatal(err)
		}
		m.lease = granted.ID
		o.does("put anchor 1", "backup run")
		for round := 0; round < 40 && !t.Failed(); round++ {
			m.round(round, backups)
		}
	}, cluster.Configure(func(c *config.Config) { c.MaxTxnOps, c.Upkeep.BackupTo = undoModelTxnOps, backups }))
}

func (m *undoModel) client() *clientv3.Client { return m.c.Member(0).Client() }

func (m *undoModel) oneIn(n int) bool { return m.random.IntN(n) == 0 }

// write changes up to n random keys.
func (m *undoModel) write(n int) {
	for range 1 + m.random.IntN(n) {
		key := fmt.Sprintf("k%02d", m.random.IntN(undoModelKeys))
		if m.keys[key].text != "" && m.oneIn(2) {
			m.set(key, modelValue{})
			continue
		}
		value := modelValue{text: []string{"a", "\xff\"\n", "c"}[m.random.IntN(3)]} // values recur
		if m.oneIn(8) {
			value.lease = m.lease
		}
		m.set(key, value)
	}
}

func (m *undoModel) set(key string, value modelValue) {
	op := clientv3.OpPut(key, value.text, clientv3.WithLease(value.lease))
	if value.text == "" {
		op = clientv3.OpDelete(key)
	}
	resp, err := m.client().Txn(m.t.Context()).Then(op).Commit()
	if err != nil {
		m.t.Fatal(err)
	}
	m.keys[key], m.written[key], m.revision = value, true, resp.Header.Revision
}

func (m *undoModel) compact() {
	resp, err := m.client().Put(m.t.Context(), "filler", "")
	if err == nil {
		_, err = m.client().Compact(m.t.Context(), resp.Header.Revision)
	}
	if err != nil {
		m.t.Error(err)
	}
}

func (m *undoModel) stored() map[string]modelValue {
	resp, err := m.client().Get(m.t.Context(), "k", clientv3.WithPrefix())
	if err != nil {
		m.t.Fatal(err)
	}
	m.revision = resp.Header.Revision
	keys := map[string]modelValue{}
	for _, kv := range resp.Kvs {
		keys[string(kv.Key)] = modelValue{string(kv.Value), clientv3.LeaseID(kv.Lease)}
	}
	return keys
}

func (m *undoModel) round(number int, backups string) {
	m.write(30)
	before, first := maps.Clone(m.keys), m.revision+1
	m.write(60)
	last := m.revision
	clear(m.written)
	m.write(8)
	prefix, leases := []string{"k", "k1", ""}[m.random.IntN(3)], m.oneIn(3)
	line := fmt.Sprintf("undo %d..%d --prefix=%s --leases=%v", first, last, prefix, leases)
	name, isText := fmt.Sprint("source", number), false
	switch m.random.IntN(8) {
	case 0:
		m.does("snapshot save " + name)
	case 1:
		m.does("snapshot save --compress " + name)
	case 2:
		m.copiesMember(name)
	case 3:
		m.does("backup run")
		name = backups
	case 4:
		_, text, _ := m.run(fmt.Sprint("export --prefix k ", first-1))
		name, isText = name+".yaml", true
		m.saves(name, text)
		line = fmt.Sprintf("import %s --overwrite --prefix=%s --leases=%v", name, prefix, leases)
	default:
		name = ""
	}
	if name != "" {
		m.compact()
	}
	if name != "" && !isText {
		line += " --from " + name
	}

	want := maps.Clone(m.keys)
	for key, now := range m.keys {
		old := before[key]
		isKept := m.written[key]
		if isText { // an import replaces later writes, but deletes nothing, and its text has no leases
			isKept = old.text == "" || old.lease != 0
		}
		if !isKept && strings.HasPrefix(key, prefix) && (leases || (old.lease == 0 && now.lease == 0)) {
			want[key] = old
		}
	}
	output := ""
	for attempts := 0; ; attempts++ {
		code, said := m.attempt(line, attempts < 3)
		output += said
		if code == exitOK || code == exitSkipped {
			break
		}
		if code != exitInterrupted {
			m.t.Fatalf("%s: exit code %d after:\n%s", line, code, output)
		}
		if !isText {
			m.writeBetweenAttempts(want)
		}
		if m.oneIn(2) {
			m.compact()
		}
	}
	maps.DeleteFunc(want, func(_ string, value modelValue) bool { return value.text == "" })
	m.keys = m.stored()
	if !maps.Equal(m.keys, want) || len(cachedFiles()) > 0 {
		m.t.Errorf("%s: the store has\n%v\nwant\n%v\nthe cache has %s after:\n%s", line, m.keys, want, cachedFiles(),
			output)
	}
}

// writeBetweenAttempts changes or deletes some keys that exist, whether the undo has reached them or not.
func (m *undoModel) writeBetweenAttempts(want map[string]modelValue) {
	for _, key := range slices.Sorted(maps.Keys(m.stored())) {
		if m.oneIn(6) {
			want[key] = []modelValue{{}, {text: "between"}}[m.random.IntN(2)]
			m.set(key, want[key])
		}
	}
}

// attempt runs a command. After its first write, it may compact the history, and interrupt the command.
func (m *undoModel) attempt(line string, mayInterrupt bool) (code int, output string) {
	ctx, interrupt := context.WithCancel(m.t.Context())
	m.stored()
	writes := m.client().Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(m.revision+1))
	compacts, interrupts := m.oneIn(2), mayInterrupt && m.oneIn(2)
	var disturber sync.WaitGroup
	disturber.Go(func() {
		if resp := <-writes; len(resp.Events) == 0 {
			return
		}
		if interrupts {
			interrupt()
		}
		if compacts {
			m.compact()
		}
	})
	var out bytes.Buffer
	a := newApp(nil, &out, &out)
	a.dial, a.cacheDir = m.dial, m.cache
	code = a.run(ctx, strings.Fields(line))
	interrupt()
	disturber.Wait()
	m.t.Logf("$ upkeepctl %s\n%s", line, &out)
	return code, out.String()
}
