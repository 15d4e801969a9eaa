package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/apply"
	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/selfcheck"
)

// watchdog stops the member when its raft node or its database has failed.
type watchdog struct {
	id        uint64
	dir       boot.Dir
	notes     notes
	node      *raftnode.Node
	backend   *backend.Backend
	life      *lifetime
	cfg       *config.Config
	selfCheck *selfcheck.Checker
	// leaves reports whether an operator has taken this member out of the cluster.
	leaves func() bool
}

// remedyLog is the advice for a log that contradicts the leader's log. Only an operator can decide which of the two is right.
const remedyLog = "if the other members are healthy, remove this member from the cluster, move its data directory away and add it " +
	"again; otherwise restore a snapshot into a new directory, with `upkeepctl restore --from` or `upkeepctl snapshot restore`"

// watchNode stops the server when its raft node has stopped, either because of an error or because the member was removed from the
// cluster.
func (w watchdog) watchNode(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-w.node.Done():
		lost := new(apply.StagedLostError)
		switch err := w.node.Err(); {
		case errors.Is(err, raftnode.ErrRemoved) && w.leaves():
			w.life.fail(fmt.Errorf("%w: an operator has removed member %s", boot.ErrLeft, identity.Hex(w.id)))
		case errors.Is(err, raftnode.ErrRemoved) && w.selfCheck.HasLeft():
			w.notes.leave(boot.Note{Left: true})
			w.life.fail(fmt.Errorf("%w: an operator has removed member %s", boot.ErrLeft, identity.Hex(w.id)))
		case errors.Is(err, raftnode.ErrRemoved):
			w.life.fail(w.notes.joinsAnew(w.cfg.Joins(), w.dir.Removed(w.id)))
		case errors.As(err, &lost):
			w.notes.leave(boot.Note{Reason: err.Error(), Index: lost.Index, Automatic: true})
			w.life.fail(fmt.Errorf("%w: %w", err, ErrStartAgain))
		case errors.As(err, new(*raftnode.FatalError)):
			w.notes.leave(boot.Note{Reason: err.Error()})
			w.life.fail(&boot.DamagedError{Reason: err})
		case errors.Is(err, raftnode.ErrLogLost) && w.cfg.RebuildFromPeers:
			_ = w.selfCheck.LoseLog(err.Error()) // the directory is a copy that is more recent than the last published position
		case errors.Is(err, raftnode.ErrLogLost):
			w.life.fail(fmt.Errorf("%w; %s", err, remedyLog))
		case err != nil:
			w.life.fail(err)
		}
	}
}

// removedByOthers tells the raft node that the other members have removed this one. Then watchNode stops the server. It is called by the
// transport, which may run before the node.
func (s *Server) removedByOthers() {
	s.life.background.Go(func() {
		<-s.life.started
		if s.node != nil {
			s.node.Removed()
		}
	})
}

// watchBackend stops the server when its database can no longer be written and a retry would not help.
func (w watchdog) watchBackend(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-w.backend.Failed():
		w.life.fail(fmt.Errorf("the database %s can no longer be written: %w; no acknowledged write is lost: they are all in the log "+
			"and will be applied at the next start", w.dir.DB, w.backend.Err()))
	}
}
