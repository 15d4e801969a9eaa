package raftnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// machine is a state machine that records every command. Its state becomes durable when persist is called.
type machine struct {
	t    *testing.T
	disk *testfs.Mem

	mu sync.Mutex
	// The following fields are guarded by mu.
	state   machineState
	durable uint64
	saved   machineState // the state on disk
	hold    chan struct{}
	entries [][]string
	// answered reports, for each key, whether a call on this member waited for the put.
	answered map[string]bool
	// discarded is the number of discarded results.
	discarded atomic.Int64
}

type machineState struct {
	Index, Term uint64
	Conf        *raftpb.ConfState
	Log         []string
}

func openMachine(t *testing.T, disk *testfs.Mem) *machine {
	sm := &machine{t: t, disk: disk, answered: map[string]bool{}}
	if b, err := vfs.ReadFile(disk, "data/db"); err == nil {
		if err := json.Unmarshal(b, &sm.saved); err != nil {
			t.Fatal(err)
		}
	}
	sm.state = sm.saved
	sm.state.Log = slices.Clone(sm.saved.Log)
	sm.durable = sm.saved.Index
	return sm
}

func (sm *machine) Apply(e Entry) []Result {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	if hold := sm.hold; hold != nil {
		sm.mu.Unlock()
		<-hold
		sm.mu.Lock()
	}
	if e.Index != sm.state.Index+1 {
		sm.t.Errorf("entry %d applied after %d", e.Index, sm.state.Index)
	}
	var results []Result
	var keys []string
	for _, c := range e.Commands {
		key := string(c.GetPut().GetKey())
		sm.state.Log = append(sm.state.Log, key)
		keys = append(keys, key)
		sm.answered[key] = !e.Unanswered(c)
		results = append(results, Result{Value: fmt.Sprintf("%s@%d", key, e.Index), Discard: func() { sm.discarded.Add(1) }})
	}
	sm.entries = append(sm.entries, keys)
	sm.state.Index, sm.state.Term = e.Index, e.Term
	return results
}

func (sm *machine) ApplyConfChange(index, term uint64, cc *raftpb.ConfChange, install func(bool) *raftpb.ConfState) Result {
	refused := strings.Contains(string(cc.GetContext()), "refuse")
	conf := install(!refused)
	sm.mu.Lock()
	defer sm.mu.Unlock()
	sm.state.Conf, sm.state.Index, sm.state.Term = conf, index, term
	if refused {
		return Result{Err: errors.New("refused")}
	}
	return Result{Value: cc.GetNodeId()}
}

type testImage struct{ data []byte }

func (i testImage) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(i.data)
	return int64(n), err
}
func (testImage) Close() error { return nil }

func (sm *machine) Snapshot(context.Context) (Snapshot, error) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	b, err := json.Marshal(sm.state)
	return Snapshot{Index: sm.state.Index, Term: sm.state.Term, ConfState: sm.state.Conf, Size: int64(len(b)), Image: testImage{b}}, err
}

func (sm *machine) Restore(file string, index, term uint64) error {
	b, err := vfs.ReadFile(sm.disk, file)
	if err != nil {
		return err
	}
	var st machineState
	if err := json.Unmarshal(b, &st); err != nil {
		return err
	}
	if st.Index != index || st.Term != term {
		return fmt.Errorf("the file contains the state at %d/%d, not %d/%d", st.Index, st.Term, index, term)
	}
	if err := sm.disk.Rename(file, "data/db"); err != nil {
		return err
	}
	sm.mu.Lock()
	defer sm.mu.Unlock()
	sm.state, sm.saved, sm.durable = st, st, index
	return sm.disk.SyncDir("data")
}

func (sm *machine) Rebuild(file string, index uint64, reapply func() error) error {
	b, err := vfs.ReadFile(sm.disk, file)
	if err != nil {
		return err
	}
	var st machineState
	if err := json.Unmarshal(b, &st); err != nil {
		return err
	}
	if err := sm.Restore(file, index, st.Term); err != nil {
		return err
	}
	if err := reapply(); err != nil {
		return &FatalError{err}
	}
	return nil
}

func (sm *machine) Durable() uint64 {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	return sm.durable
}

// persist makes the current state durable.
func (sm *machine) persist() {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	b, err := json.Marshal(sm.state)
	if err != nil {
		panic(err)
	}
	writeFile(sm.disk, "data/db", b)
	sm.durable = sm.state.Index
}

func (sm *machine) log() []string {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	return slices.Clone(sm.state.Log)
}

// setHold blocks Apply until release is called.
func (sm *machine) setHold() (release func()) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	hold := make(chan struct{})
	sm.hold = hold
	return func() {
		sm.mu.Lock()
		sm.hold = nil
		sm.mu.Unlock()
		close(hold)
	}
}

func writeFile(disk vfs.FS, name string, data []byte) {
	f, err := disk.OpenFile(name+".part", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		panic(err)
	}
	if _, err := f.Write(data); err != nil {
		panic(err)
	}
	if err := errors.Join(f.Sync(), f.Close(), disk.Rename(name+".part", name), disk.SyncDir("data")); err != nil {
		panic(err)
	}
}
