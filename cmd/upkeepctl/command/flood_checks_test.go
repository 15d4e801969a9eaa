package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// This file has what TestAnyFullDisk demands of a flooded cluster.

// figuresOf returns the figures of a member, or nil if it does not run.
func figuresOf(m *cluster.Member) *schedulepb.Figures {
	if s := m.Server(); s != nil && !routine.Closed(s.Done()) {
		return s.Figures()
	}
	return nil
}

func revisionOf(m *cluster.Member) int64 { return figuresOf(m).GetRevision() }

// writing returns, for each member, whether a write through it succeeds, and its database commits.
func (p *floodedCluster) writing() []bool {
	probe := []clientv3.Op{clientv3.OpPut("probe", strings.Repeat("v", 10_000))}
	writes := make([]bool, len(p.c.Members()))
	var probes sync.WaitGroup
	for i, m := range p.c.Members() {
		if f, client := figuresOf(m), p.clientOf(m); f != nil && f.CommitStalledFor == 0 {
			probes.Go(func() { writes[i] = p.commits(client, probe, 5*time.Second) })
		}
	}
	probes.Wait()
	return writes
}

func isMajority(writes []bool) bool {
	return len(slices.DeleteFunc(slices.Clone(writes), func(w bool) bool { return !w })) > len(writes)/2
}

func (p *floodedCluster) majorityWrites() bool { return isMajority(p.writing()) }
func (p *floodedCluster) allWrite() bool       { return !slices.Contains(p.writing(), false) }

// checkCalls demands that no call of a client with all endpoints fails, if the same majority has taken writes for some
// seconds, and still does afterwards. A refusal for lack of space is an answer, and the same at all endpoints.
func (p *floodedCluster) checkCalls() {
	before := p.writing()
	if time.Sleep(10 * time.Second); !isMajority(before) || !slices.Equal(before, p.writing()) {
		return
	}
	var failure error
	for range 2 * p.members {
		ctx, cancel := context.WithTimeout(p.t.Context(), 20*time.Second)
		if _, err := p.everyone.Put(ctx, "probe", "v"); err != nil && !strings.Contains(err.Error(), "space exceeded") {
			failure = err
		}
		cancel()
	}
	if failure != nil && slices.Equal(before, p.writing()) {
		p.t.Errorf("a call with all endpoints has failed, although these members take writes: %v: %v", before, failure)
	}
}

// watchCalls repeats checkCalls until stop is called.
func (p *floodedCluster) watchCalls() (stop func()) {
	for _, m := range p.c.Members() {
		p.clientOf(m) // so that the goroutine only reads the map
	}
	var watch routine.Loop
	watch.Start(func(ctx context.Context) {
		for ctx.Err() == nil {
			p.checkCalls()
		}
	})
	return watch.Stop
}

// dataFits reports whether the smallest disk holds the data with a wide margin. It does not ask package reserve.
func (p *floodedCluster) dataFits() bool {
	f, members := figuresOf(p.leader()), int64(p.members)
	data := f.GetAccount().GetPackedData()
	// All members run on one machine, so each keeps room for the tombstones of all.
	needed := 2*data + members*f.GetDiskNeeds().GetTombstones() + (members+2)*16<<20
	return !p.crowded.Load() && !p.shares.Load() && p.sharing() == 0 && data > 0 && needed < p.diskBytes
}

// checkCompactionHelps demands that each compaction in the text of a status ends the refusal that it is for.
func (p *floodedCluster) checkCompactionHelps(text string) {
	// A program that grows takes the space that a member frees, and a copy keeps it. No member can foresee that.
	if (p.other.then == "grows" && p.crowded.Load()) || p.shares.Load() {
		return
	}
	const compaction = "upkeepctl compaction"
	_, remedy, _ := strings.Cut(text, "To accept writes again:")
	remedy, _, _ = strings.Cut(remedy, "To prevent the next alarm:")
	// An alarm refuses the writes of all members. The leader stands for them, because a learner never takes any.
	leaderWrites := func() bool { return p.writing()[slices.Index(p.c.Members(), p.leader())] }
	if strings.Contains(remedy, compaction) && !p.becomes(leaderWrites) {
		p.t.Errorf("the history was given up, but writes are still refused:\n%s", p.ctl("maintenance status"))
	}
	for _, m := range p.c.Members() {
		costsHistory := func(problem string) bool {
			return strings.HasPrefix(problem, "the disk of "+m.Name) && strings.Contains(problem, compaction)
		}
		if slices.ContainsFunc(strings.Split(text, "Problem "), costsHistory) {
			p.checkReturns(m)
		}
	}
}

// checkReturns demands that a member catches up without any further command, after history was given up for it.
func (p *floodedCluster) checkReturns(m *cluster.Member) {
	revision := revisionOf(p.leader())
	for range 30 {
		if p.pass(10 * time.Second); revisionOf(m) >= revision {
			return
		}
	}
	p.t.Errorf("the history was given up for %s, which has not returned:\n%s", m.Name, p.ctl("maintenance status"))
}

// checkGivenUp demands that a quorum of the others has all of a database that a stopped member has given up.
func (p *floodedCluster) checkGivenUp(m *cluster.Member) {
	file, err := backend.OpenFile(p.t.Context(), m.DatabaseFile()+".given-up")
	if err != nil {
		return // it has kept the database, or its program has continued
	}
	defer file.Close()
	index, _ := file.Applied()
	var have []bool
	for _, other := range p.c.Members() {
		if f := figuresOf(other); !f.GetIsLearner() {
			have = append(have, f != nil && f.Applied >= index)
		}
	}
	if !isMajority(have) {
		p.t.Errorf("%s has given up its database at index %d, which these voters have: %v", m.Name, index, have)
	}
}

// checkAcknowledged demands that each member that takes writes has the last key of each writer.
func (p *floodedCluster) checkAcknowledged() {
	if p.acknowledged == nil {
		return
	}
	for i, writes := range p.writing() {
		if !writes {
			continue
		}
		m := p.c.Members()[i]
		for _, key := range p.acknowledged.Range {
			resp, err := p.clientOf(m).Get(p.t.Context(), key.(string), clientv3.WithCountOnly())
			if err != nil || resp.Count != 1 {
				p.t.Errorf("%s lacks the acknowledged key %.40s: %v", m.Name, key, err)
			}
		}
	}
}

// checkIDs demands that each member that runs has its first ID. Call it before a member is replaced.
func (p *floodedCluster) checkIDs() {
	for i, id := range p.ids {
		if f := figuresOf(p.c.Member(i)); f != nil && f.Member != id {
			p.t.Errorf("%s had the ID %x, and has %x", f.Name, id, f.Member)
		}
	}
}

// runUndo begins or continues the undo of the deletion.
func (p *floodedCluster) runUndo() (code int, output string) {
	words := []string{"undo", fmt.Sprint(p.deletion), "--endpoints", p.leader().ClientURL()}
	code, output = p.run(words...)
	if strings.Contains(output, "add --force") { // no key is left by which to recognize the cluster
		code, output = p.run(append(words, "--force")...)
	}
	p.planned = code != 0 && (p.planned || strings.Contains(output, "The old values are kept"))
	return code, output
}

// completeUndo repeats the undo, and follows the status whenever it fills the disks. It must bring all keys back,
// unless they do not fit. A compaction may only prevent an undo that has not saved its plan yet.
func (p *floodedCluster) completeUndo() {
	isLost := func() bool { return !p.planned && figuresOf(p.leader()).GetCompactRevision() >= p.deletion }
	const attempts = 5
	for range attempts {
		if p.deletion == 0 || isLost() { // the first is also the case after the status has advised a deletion
			return
		}
		code, out := p.runUndo()
		lacksRoom := !p.enlarges && strings.Contains(out, "space exceeded")
		if code == 0 {
			p.checkUndone()
		} else if !lacksRoom && !isLost() {
			p.t.Errorf("the undo cannot be completed: %s", out)
		}
		p.cure("the undo", p.majorityWrites)
		if !lacksRoom {
			return
		}
	}
	if p.deletion > 0 {
		p.t.Errorf("the undo is incomplete after %d attempts:\n%s", attempts, p.ctl("maintenance status"))
	}
}

func (p *floodedCluster) checkUndone() {
	resp, err := p.everyone.Get(p.t.Context(), "data/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || resp.Count != p.deleted {
		p.t.Errorf("the undo has not brought %d keys back: %v, %v", p.deleted, resp, err)
	}
}
