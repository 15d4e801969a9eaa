package server

import "github.com/upkeep-kv/upkeep/server/metrics"

// observeLevels registers functions that read the current state of the parts at each scrape.
func (s *Server) observeLevels() {
	disks := s.space.Disk.Last
	s.metrics.Observe(metrics.Sources{
		HasLeader:       func() bool { return s.node.Lead() != 0 },
		IsLeader:        s.node.IsLeader,
		HasRival:        func() bool { return s.rival() != nil },
		LogStalled:      func() bool { return s.logStall().Err() != nil },
		CommitStalled:   func() bool { return s.commitStall().For() > 0 },
		WritesWait:      s.space.WritesWait,
		Damaged:         func() bool { return s.replica.Backend.Damage() != nil },
		DamageFoundAt:   s.healer.FoundAt,
		IsLearner:       s.replica.Learner.Load,
		Committed:       s.node.CommittedIndex,
		Applied:         s.node.AppliedIndex,
		QuotaBytes:      s.space.Limit.Bytes,
		DBSize:          func() int64 { return s.replica.Backend.Sizes().File },
		DBInUse:         s.inUseBytes,
		DBPending:       func() int64 { return s.replica.Backend.Sizes().Pending },
		DBReadTxs:       func() int64 { return int64(s.replica.Backend.Sizes().OpenReadTxs) },
		Keys:            s.replica.LiveKeys,
		CurrentRevision: s.replica.Store.Revision,
		AuthRevision:    s.replica.Auth.Revision,
		CompactRevision: s.replica.Store.CompactRevision,
		WatchStreams:    func() int64 { return int64(s.replica.Hub.Stats().Streams) },
		Watchers:        func() int64 { return int64(s.replica.Hub.Stats().Watchers) },
		SlowWatchers:    func() int64 { return int64(s.replica.Hub.Stats().Slow) },
		StalledWatchers: func() int64 { return s.replica.Hub.Stats().Stalled },
		WatchQueueBytes: func() int64 {
			watches := s.replica.Hub.Stats()
			return watches.Bytes + watches.Sending
		},
		PendingEvents: func() int64 { return int64(s.replica.Hub.Stats().Pending) },
		Leases:        func() int64 { return int64(s.replica.Lessor.Len()) },

		DBData:           func() int64 { return s.executor.Account().Data },
		DBHistory:        func() int64 { return s.executor.Account().History },
		DBUnused:         func() int64 { return s.executor.Account().Unused },
		DBPacked:         func() int64 { return s.executor.Account().Packed },
		SecondsUntilFull: s.executor.SecondsUntilFull,

		DiskFree:    func() int64 { return min(disks().Data.Free, disks().Log.Free) },
		DiskReserve: func() int64 { return disks().Data.Reserve },
		DiskLow:     func() bool { return disks().Low() != nil },
		DiskFull:    s.executor.DiskFull,

		ExpiringCertificates:   func() int64 { return int64(len(s.expiry.Warnings())) },
		CertificateSecondsLeft: s.expiry.SecondsLeft,
		InvalidFiles:           func() int64 { return int64(len(s.files.Problems())) },

		ClientConnections:        s.listeners.Clients.Open,
		MaxClientConnections:     s.listeners.Clients.Max,
		RefusedClientConnections: s.listeners.Clients.Refused,

		MaintenancePaused:  func() bool { return s.executor.Schedule().Paused != nil },
		MaintenanceWaiting: func() int64 { return int64(len(s.executor.Schedule().Waiting)) },
		MaintenanceRuns:    s.executor.OpenRuns,
		WantedVoters:       s.executor.WantedVoters,
		RunningVoters:      s.executor.RunningVoters,
		ToleratedLosses:    s.executor.ToleratedLosses,
		BackupTime:         s.executor.Backups().Newest,
		BackupAge:          s.executor.Backups().Age,
		RestoreBlocked:     func() bool { return s.executor.Backups().RestoreProblem() != "" },
		Limits:             s.executor.LimitLevels,
		PaceShare:          func() float64 { return s.observers.Governor.Stats().Share },
		Debt:               func() int64 { return s.observers.Governor.Stats().Debt },
		AllowedDebt:        func() int64 { return s.observers.Governor.Stats().AllowedDebt },
		WriteDelay:         func() float64 { return s.observers.Governor.Stats().Delayed.Seconds() },
		PacePiece:          func() float64 { return s.observers.Governor.Stats().Piece.Seconds() },
		Budget: func() metrics.Budget {
			b, requests := s.memory.Responses.Stats(), s.memory.Requests.Stats()
			return metrics.Budget{
				TotalBytes: b.Total, AnswerBytes: b.Answers, QueueBytes: b.Queues, Waiting: int64(b.Waiting),
				RequestBytes: requests.Answers, WaitingRequests: int64(requests.Waiting),
				Waited: b.Waited, Refused: b.Refused, Dropped: b.Dropped,
			}
		},
	})
}

func (s *Server) inUseBytes() int64 {
	sizes := s.replica.Backend.Sizes()
	return s.like.InUse(sizes.File, sizes.Live())
}

func (c settings) gates() []metrics.Gate {
	var gates []metrics.Gate
	for _, g := range c.Gates.List() {
		gates = append(gates, metrics.Gate(g))
	}
	return gates
}
