package server

import (
	"context"
	"errors"

	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/mvcc"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/server/console"
	"github.com/upkeep-kv/upkeep/server/httpapi"
	"github.com/upkeep-kv/upkeep/server/member"
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// httpState implements httpapi.State, the data for /health and /version.
type httpState struct {
	node    *raftnode.Node
	store   *mvcc.Store
	cluster *member.Cluster
	alarms  *quota.Alarms
	learner func() bool
	// unfit returns the reason if clients should use other members, although this one can read.
	unfit func() error
}

func (h httpState) Alarms() []string {
	var out []string
	for _, a := range h.alarms.List(pb.AlarmType_NONE) {
		out = append(out, a.Type.String())
	}
	return out
}

func (h httpState) HasLeader() bool { return h.node.Lead() != 0 }
func (h httpState) IsLearner() bool { return h.learner() }

func (h httpState) Read(ctx context.Context, linearizable bool) error {
	if linearizable {
		if err := h.unfit(); err != nil {
			return err
		}
		if err := h.node.ReadInRound(ctx); err != nil {
			if ctx.Err() != nil {
				return err
			}
			return errors.New(status.Convert(rpc.Status(err)).Message()) // the same text as for gRPC clients
		}
	}
	_, err := h.store.Range(ctx, []byte{0}, []byte{0}, mvcc.RangeOptions{Limit: 1, KeysOnly: true})
	return err
}

func (h httpState) Versions() httpapi.Versions {
	version := h.cluster.Version()
	return httpapi.Versions{Server: APIVersion, Cluster: version, Storage: version, Program: Version}
}

func (s *Server) httpState() httpState {
	return httpState{s.node, s.replica.Store, s.replica.Cluster, s.replica.Alarms, s.lacksVote, s.unfit}
}

// lacksVote reports whether this member is not ready because it is a learner. A standby is ready, except in a StatefulSet. Every pod is meant
// to vote, and Kubernetes stops the next pod as soon as this one is ready, which could cost the cluster its majority.
func (s *Server) lacksVote() bool {
	return s.replica.Learner.Load() && (!s.cfg.Joins() || s.cfg.JoinStatefulSet != "")
}

func (s *Server) unfit() error {
	switch {
	case s.cfg.UsersFile != "" && !s.life.isReady():
		return errors.New("this member serves no clients until it has applied --users-file")
	case s.cfg.JoinStatefulSet != "": // one Service would lead clients to both clusters
		return s.joining.Competitor()
	}
	return nil
}

// peerState is the httpState that other members see.
type peerState struct{ httpState }

// Versions returns the versions that other members see. A leader that runs etcd ends a downgrade only when all members report the target
// version as their server version. For an etcd server, this means that an older program has replaced it. Upkeep need not be replaced, so it
// reports the target version as soon as the cluster version has reached it.
func (p peerState) Versions() httpapi.Versions {
	v := p.httpState.Versions()
	if job := p.cluster.Downgrade(); job.Enabled && v.Cluster == job.TargetVersion {
		v.Server = job.TargetVersion
	}
	return v
}

func (s *Server) httpConfig() httpapi.Config {
	c := httpapi.Config{
		State:    s.httpState(),
		Metrics:  s.metrics.Handler(),
		Vars:     func() map[string]any { return debugVars(s.node) },
		Origins:  s.cfg.CORSOrigins,
		Hosts:    s.cfg.HostWhitelist,
		Pprof:    s.cfg.EnablePprof || s.cfg.Log.Level == "debug",
		Requests: s.cfg.Log.Level == "debug",
		Timeout:  s.cfg.RequestTimeout(),
		Observer: httpapi.Observer{
			HealthChecked: s.metrics.HealthChecked,
			CheckDone:     s.metrics.CheckDone,
		},
		Logger: s.logger,
	}
	if s.like != nil {
		c.State = s.like.Health(c.State)
	}
	if s.cfg.EnableConsole {
		c.Console = console.Page(console.Settings{Version: Version})
	}
	return c
}

// debugVars returns raft's state for /debug/vars, in the format of etcd.
func debugVars(node *raftnode.Node) map[string]any {
	status := node.Status()
	progress := map[string]any{}
	for id, p := range status.Progress {
		progress[identity.Hex(id)] = map[string]any{"match": p.Match, "next": p.Next, "state": p.State}
	}
	return map[string]any{"raft.status": map[string]any{
		"id": identity.Hex(status.ID), "term": status.Term, "vote": identity.Hex(status.Vote), "commit": status.Commit,
		"lead": identity.Hex(status.Lead), "raftState": status.State, "applied": status.Applied,
		"progress": progress, "leadtransferee": identity.Hex(status.LeadTransferee),
	}}
}
