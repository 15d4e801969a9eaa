//go:build !js

package localcluster

import (
	"fmt"
	"os"

	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/links"
	"github.com/upkeep-kv/upkeep/server/config"
)

// runner implements fleet.Runner with processes.
type runner struct {
	*links.Network
	set *processes
}

func (r runner) Found() (founders []fleet.Control, err error) {
	p, plan := r.set, r.set.Plan()
	if p.life.Err() != nil {
		return nil, errStopping
	}
	p.forgetDirs()
	for number := 1; number <= plan.Members-plan.Added; number++ {
		m, err := p.member(number)
		if err != nil {
			return nil, err
		}
		founders = append(founders, m)
	}
	for number := 1; number <= max(plan.Members, len(p.known())); number++ {
		if err := os.RemoveAll(plan.Spec(number).DataDir); err != nil {
			return nil, err
		}
	}
	return founders, p.revise(func(plan *Plan) { plan.Members, plan.Added, plan.Removed = len(founders), 0, nil })
}

func (r runner) Add(number int, admit func(peerURL string) ([]config.InitialMember, error)) (fleet.Control, error) {
	p, s := r.set, r.set.config.Spec(number)
	if number > MaxMembers {
		return nil, fmt.Errorf("upkeep local runs at most %d members", MaxMembers)
	}
	if p.find(number) == nil {
		if err := s.checkPorts(s.servedAddress(), s.PeerAddress(), s.linkedAddress()); err != nil {
			return nil, err
		}
	}
	initial, err := admit(s.PeerURL())
	if err != nil {
		return nil, err
	}
	m, err := p.member(number)
	if err != nil {
		return nil, err
	}
	p.lock.Lock()
	defer p.lock.Unlock()
	m.joins = joinExisting([]string{config.FormatInitialCluster(initial)})
	return m, p.revise(func(plan *Plan) { plan.Members, plan.Added = number, plan.Added+number-plan.Members })
}
