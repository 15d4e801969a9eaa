package engine

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// kind contains everything in which commands treat virtual members and processes differently. virtualKind and
// processKind implement it, and no other code asks which of the two a cluster has.
type kind interface {
	// lookup returns the function for a verb, or nil if this kind does not support it.
	lookup(verb string) commandFunc
	// prepare is called outside of the bubble, before a command waits for its turn.
	prepare(ctx context.Context, command verbs.Command)
	// status may be called at any time, outside of the bubble.
	status(ctx context.Context) (verbs.Status, error)

	// attach sets the fields of a new member through which commands reach it.
	attach(m *member) error
	// accepts reports whether a member that no command has stopped takes connections. It runs outside of the bubble.
	accepts(m *member) bool
	// runsEtcd reports whether the member of a client is etcd itself.
	runsEtcd(ctx context.Context, client *clientv3.Client) bool
	// contend is called when a member begins a call of Lock or Campaign, and done when it has handled the call.
	contend(o observer, name []byte, lease int64) (done func())

	// repair ends the faults of the machines for a reset. It returns false if the members must be replaced.
	repair(ctx context.Context) bool
	// beginTest blocks until the next test can begin.
	beginTest()
	// close ends the bubble, after the ports were closed.
	close() error
}
