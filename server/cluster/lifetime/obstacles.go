package lifetime

import (
	"cmp"

	"github.com/upkeep-kv/upkeep/server/cluster/responder"
	"github.com/upkeep-kv/upkeep/server/cluster/selfcheck"
)

// Obstacles finds what keeps a running member from serving, apart from corruption. It keeps no state.
type Obstacles struct {
	Log       LogStall
	Commit    CommitStall
	SelfCheck *selfcheck.Checker
	Joining   *responder.Responder
}

// Stall returns an error while this member cannot write because it waits for a disk.
func (o *Obstacles) Stall() error {
	return cmp.Or(o.Log.Err(), o.Commit.Blocked(o.Log.Self.Node.AwaitsRecord()))
}

// Rival returns an error while there is another cluster beside this one.
func (o *Obstacles) Rival() error {
	return cmp.Or(o.SelfCheck.Held(), o.Joining.Separate(), o.Joining.Rival(), o.SelfCheck.Rival())
}
