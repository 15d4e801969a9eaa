package command

import (
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// This file has the operator of a flooded cluster in TestAnyFullDisk.

func (p *floodedCluster) play() {
	defer p.enlargeDisks()
	p.fill()
	p.happen()
	// A member with a smaller disk than the others may not hold the data, as long as that stays.
	p.cure("the flood", p.majorityWrites)
	if p.replace == "full" {
		p.cure("the flood, for a replacement", p.allWrite)
		p.replaceMember(p.c.Member(p.replaced))
	}
	p.ctl("del --from-key a")
	p.cure("the deletion of all keys", p.allWrite)
	if p.replace == "emptied" {
		p.replaceMember(p.c.Member(p.replaced))
		p.cure("the replacement", p.allWrite)
	}
}

// cure does what the status says until the cluster is well.
func (p *floodedCluster) cure(after string, well func() bool) {
	const rounds, pause = 5, 15 * time.Second
	for range rounds {
		if time.Sleep(pause); well() {
			return
		}
		p.t.Logf("after %s:", after)
		p.followStatus()
	}
	if time.Sleep(pause); !well() {
		p.t.Fatalf("after %s, the status does not bring writes back:\n%s", after, p.ctl("maintenance status"))
	}
}

// followStatus takes each step that the status names, except those that need more space. A command may fail, because
// the cluster has moved on since the status.
func (p *floodedCluster) followStatus() {
	status := p.ctl("maintenance status")
	for _, words := range commandsIn(p.t, status) {
		if words[0] != "inspect" {
			p.run(words...)
		}
	}
	text := strings.Join(strings.Fields(status), " ")
	if strings.Contains(text, "delete keys") {
		p.ctl("del --from-key a")
	}
	for _, m := range p.c.Members() {
		advises := func(problem string) bool {
			return strings.HasPrefix(problem, "the disk of "+m.Name) && strings.Contains(problem, "replace the member")
		}
		if slices.ContainsFunc(strings.Split(text, "Problem "), advises) && !p.replacing {
			p.replaceMember(m)
		}
	}
	if strings.Contains(text, "defragment each member that runs") {
		for _, m := range p.c.Members() {
			p.run("defrag", "--endpoints", m.ClientURL())
		}
	}
}

// ctl runs a command with the endpoint of the leader, and returns its output.
func (p *floodedCluster) ctl(line string) string {
	at := p.c.Members()[0]
	for _, m := range p.c.Members() {
		if s := m.Server(); s != nil && s.Leader() == s.ID() {
			at = m
		}
	}
	return p.run(append(strings.Fields(line), "--endpoints", at.ClientURL())...)
}

func (p *floodedCluster) run(words ...string) string {
	shell := &network{t: p.t, host: p.c.Network().Host("127.0.9.9")}
	_, out, errOut := shell.run("", words...)
	p.t.Logf("$ upkeepctl %s\n%s%s", strings.Join(words, " "), out, errOut)
	return out
}

// writing returns the number of members through which a write succeeds, and whose databases commit.
func (p *floodedCluster) writing() (members int) {
	probe := []clientv3.Op{clientv3.OpPut("probe", strings.Repeat("v", 10_000))}
	for _, m := range p.c.Members() {
		if m.Running() && m.Server().Figures().CommitStalledFor == 0 && p.commits(m.Client(), probe, 5*time.Second) {
			members++
		}
	}
	return members
}

func (p *floodedCluster) majorityWrites() bool { return p.writing() > len(p.c.Members())/2 }
func (p *floodedCluster) allWrite() bool       { return p.writing() == len(p.c.Members()) }

// replaceMember replaces a member with an empty one that has an equal disk. The only member leaves last.
func (p *floodedCluster) replaceMember(old *cluster.Member) {
	p.replacing = true
	defer func() { p.replacing = false }()
	alone := p.members == 1
	if !alone {
		old.Kill()
		p.c.RemoveMember(old)
		old.Wipe()
	}
	p.t.Logf("a new member replaces %s", old.Name)
	fresh := p.c.Prepare()
	p.cure("the removal of a member", func() bool {
		return strings.Contains(p.ctl("member add "+fresh.Name+" --learner --peer-urls "+fresh.PeerURL()), "added")
	})
	if alone {
		fresh.SizeDisk(p.diskBytes)
	} else {
		fresh.UseDiskOf(old)
	}
	fresh.SlowDisk(p.syncTime)
	fresh.Launch()
	revision := p.c.Members()[0].Server().Revision()
	p.cure("the addition of a member", func() bool { return fresh.Running() && fresh.Server().Revision() >= revision })
	fresh.WaitReady()
	promote := fmt.Sprintf("member promote %x", fresh.Server().ID())
	p.cure("the start of a member", func() bool { return strings.Contains(p.ctl(promote), "promoted") })
	if alone {
		p.c.MoveLeader(fresh)
		p.c.RemoveMember(old)
	}
}

// enlargeDisks lets the members of a failed story stop without further errors.
func (p *floodedCluster) enlargeDisks() {
	if p.t.Failed() {
		for _, m := range p.c.Members() {
			m.SizeDisk(0)
		}
		time.Sleep(time.Minute) // for the next attempt to commit
	}
}
