package server

import (
	"github.com/upkeep-kv/upkeep/server/rpc"
)

// This file selects the implementation of each gRPC service. For each service, server/rpc declares a small interface, and checks requests
// and permissions before it calls the implementation.

func (s *Server) rpcDeps() rpc.Deps {
	r := &s.replica
	read := reader{s.id, s.clusterID, r, s.node, s.metrics, s.cfg.Joins()}
	return rpc.Deps{
		Headers:     read,
		State:       read,
		Proposer:    s.log,
		Admission:   noSpace{s.admission, s.id, s.log, s.logger},
		KV:          read,
		LimitedKV:   read,
		Budget:      s.budget,
		Watches:     r.Hub,
		Leases:      s.leases,
		Cluster:     s.members,
		Maintenance: s.maintainer.EtcdService(APIVersion),
		Auth:        r.Auth,
		Upkeep:      s.maintainer.Service(),
		Limits:      r.Limits,
		Writers:     s.writers,
		Inspect:     s.inspect(),
		Observer:    s.observers.rpc(),
		Logger:      s.logger,
	}
}

// peerService returns the service for other members.
func (s *Server) peerService() peerService {
	r := &s.replica
	return peerService{
		Images: s.images, imageSender: imageSender{s.node, r.Machine, s.transport, s.life, s.logger}, PeerService: s.maintainer.PeerService(),
		clusterID: s.clusterID, lineage: s.selfCheck.Lineage, cluster: r.Cluster, leadership: s.leadership, leases: s.leases, members: s.members,
		like: s.like,
	}
}

func (s *Server) tokenUses() tokenUses {
	return tokenUses{id: s.id, auth: s.replica.Auth, cluster: s.replica.Cluster, peers: s.transport}
}
