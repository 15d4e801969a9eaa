package boot

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// Readmit asks other members to remove this member, which has lost its log and has not started yet, and to add it again
// under a new ID. It returns the note for Rebuild. server/cluster/reconfig/readmit.go describes the steps.
func Readmit(ctx context.Context, o Options, note Note, listen Listen) (Note, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	err := withRebuild(o, note, listen, func(r *rebuild, ports []net.Listener, contacts [][]string) error {
		if err := r.readmit(ctx, ports, contacts); err != nil {
			return err
		}
		note = r.note
		note.newID = r.id
		return nil
	})
	return note, err
}

func (r *rebuild) readmit(ctx context.Context, ports []net.Listener, contacts [][]string) error {
	probe, err := r.network.newProbe(r.clusterID)
	if err != nil {
		return err
	}
	defer probe.Close()
	stop := r.network.servePeers(newWaitingServer(probe, func([]string) {}), ports)
	defer stop()
	for {
		var errs []error
		for _, urls := range contacts {
			err := r.readmitAt(ctx, probe, urls)
			if err == nil || errors.Is(err, membership.ErrIDRemoved) {
				return err
			}
			errs = append(errs, fmt.Errorf("%s: %w", strings.Join(urls, ","), err))
		}
		err := errors.Join(errs...)
		r.logger.Warn("this member is not readmitted yet", zap.Error(err))
		if routine.Sleep(ctx, askInterval) != nil {
			return fmt.Errorf("no other member could remove this one and add it anew, for which they need a majority without it; "+
				"where that is lost for good, start one of them with --force-new-cluster: %w", err)
		}
	}
}

func (r *rebuild) readmitAt(ctx context.Context, probe *transport.Transport, urls []string) error {
	r.prove(ctx, probe, urls)
	conn, err := probe.DialURLs(urls)
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := probe.WithTimeout(ctx, r.cfg.RequestTimeout(), urls...)
	defer cancel()
	peer := peerpb.NewPeerClient(conn)
	before, err := peer.Members(ctx, &peerpb.MembersRequest{})
	if err != nil {
		return err
	}
	if err := r.noteFound(before); err != nil {
		return err
	}
	after, err := peer.Readmit(ctx, &peerpb.ReadmitRequest{
		ClusterId: r.clusterID, MemberId: r.note.Readmit, PeerUrls: r.cfg.PeerURLs(),
	})
	if err != nil {
		return err
	}
	r.id = r.network.ownID(ctx, after)
	if r.id == 0 {
		return fmt.Errorf("no member has the peer URLs %v", r.cfg.PeerURLs())
	}
	r.logger.Warn("this member was removed and added anew",
		zap.String("removed-member-id", identity.Hex(r.note.Readmit)), localMember(r.id))
	return nil
}

// noteFound records in the note that this member is still in the cluster, and whether it is a voter. This must happen before the
// readmission removes the member, because the member list then no longer contains this information.
func (r *rebuild) noteFound(resp *peerpb.MembersResponse) error {
	if r.note.Found {
		return nil
	}
	for _, m := range resp.Members {
		if m.ID == r.note.Readmit || identity.Match(m.PeerURLs, r.cfg.PeerURLs()) {
			r.note.Found, r.note.Promote = true, !m.IsLearner
			return r.dir.WriteNote(r.disk.Files(), r.note)
		}
	}
	return fmt.Errorf("%w: %w", membership.ErrIDRemoved, &RemovedError{ID: r.id, Reported: true, dir: r.dir})
}

// renewLog replaces the log with an empty one for the new ID. It keeps the old segments under other names.
func (r *rebuild) renewLog() error {
	segments, err := r.dir.segments()
	if err != nil {
		return err
	}
	for _, old := range segments {
		if err := os.Rename(old, old+asideSuffix(".lost")); err != nil {
			return err
		}
	}
	if err := r.dir.createLog(r.disk.Files(), r.id, r.clusterID, nil); err != nil {
		return err
	}
	r.log, err = wal.Load(r.disk.Files(), r.dir.WAL)
	return err
}
