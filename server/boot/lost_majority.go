package boot

import (
	"context"
	"crypto/rand"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/server/internal/joining"
)

// lossPatience is how long MajorityIsLost waits for machines that do not answer. They may be starting at the same time.
const lossPatience = 30 * time.Second

// MajorityIsLost reports whether so many machines in --join have no data that the others cannot be a majority. It decides whether
// --force-new-cluster-on applies. The flag is shared by all machines, so it may stay or come back by mistake, and must then do no harm.
func MajorityIsLost(ctx context.Context, o Options, listen Listen) (bool, error) {
	b := New(o)
	if started, err := b.dir.Started(); err != nil || !started {
		return false, err
	}
	secret, err := joining.ReadSecret(o.Config.JoinTokenFile)
	if err != nil {
		return false, err
	}
	ports, err := listen() // it also loads the certificates
	if err != nil {
		return false, err
	}
	for _, port := range ports {
		port.Close() // this machine has data, so it must not answer like one without
	}
	probe, err := b.newProbe()
	if err != nil {
		return false, err
	}
	defer probe.Close()
	n := &newcomer{Boot: b, run: rand.Text(), asker: joining.Asker{Transport: probe, Secret: secret}}
	for end := time.Now().Add(lossPatience); ; {
		c := n.count(ctx)
		if !c.hasLeader && c.empty > 0 && 2*c.empty >= c.machines {
			return true, nil
		}
		if c.hasLeader || c.machines > 0 && 2*(c.members+1) > c.machines || time.Now().After(end) {
			b.Logger.Warn("ignoring --force-new-cluster-on: it applies only if at least half of the machines run without data",
				zap.Int("machines", c.machines), zap.Int("without-data", c.empty))
			return false, nil
		}
		if err := pace.Sleep(ctx, askInterval); err != nil {
			return false, err
		}
	}
}

// census describes the machines in --join.
type census struct {
	machines       int
	empty, members int // the other machines that answer, without and with data
	hasLeader      bool
}

func (n *newcomer) count(ctx context.Context) (c census) {
	list, _ := n.Config.Machines() // none if the list is not known yet
	addresses, _ := n.resolve(ctx, list)
	c.machines = max(len(addresses), n.Config.Founders)
	for _, a := range n.askAll(ctx, addresses) {
		switch {
		case a.Err != nil || a.Run == n.run:
		case a.Cluster == 0:
			c.empty++
		default:
			c.members++
			c.hasLeader = c.hasLeader || a.HasLeader
		}
	}
	return c
}
