package executor

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/routine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/forecast"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/server/cluster/health"
	"github.com/upkeep-kv/upkeep/server/cluster/lifetime"
	"github.com/upkeep-kv/upkeep/server/cluster/perimeter"
	"github.com/upkeep-kv/upkeep/server/cluster/reconfig"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/maintenance"
	"github.com/upkeep-kv/upkeep/server/maintenance/nospace"
	"github.com/upkeep-kv/upkeep/server/maintenance/repair"
	"github.com/upkeep-kv/upkeep/server/state/replica"
	"github.com/upkeep-kv/upkeep/snapshot/safety"
)

// commitHangsAfter is how long a commit must wait before its member is unfit for maintenance. A task starts only while
// all members are fit, so with a shorter limit, commits that are steadily slow could delay it forever.
const commitHangsAfter = time.Minute

// memberFigures collects the figures of this member, which the leader uses to plan maintenance.
type memberFigures struct {
	id     uint64
	cfg    *config.Config
	clock  func() time.Time
	state  *replica.State
	alarms alarms
	node   raft
	peers  links
	votes  *reconfig.Votes
	healer *repair.Healer

	expiring func() []string  // see Member.Expiring
	files    *lifetime.Files  // may be nil
	guard    *perimeter.Guard // may be nil

	// The space of the member.
	limit      quota.Limit
	settings   *room.Settings
	writeRate  func() float64 // see Member.WriteRate
	space      *quota.DiskSpace
	safety     *safety.Folder
	account    func() *schedulepb.Account
	room       *nospace.RoomMaker
	wayBack    *wayBack                         // may be nil
	forecast   atomic.Pointer[forecast.Warning] // nil if there is none
	writesWait func() bool                      // see Member.WritesWait
	logStall   func() error                     // see Member.LogStall
	stalledFor func() time.Duration             // see Member.LogStalledFor
	logSync    func() time.Duration             // see Member.LogSync
	commits    lifetime.CommitStall

	// Its background work.
	jobs   *Jobs
	pace   *pace.Governor
	defrag *defragmenter
	agent  *maintenance.Agent

	mu struct {
		sync.Mutex
		// connected contains, for each member, the start of the first connection to it that contacts has seen.
		connected map[uint64]time.Time
	}
}

// read returns the current figures. Do not call it before m.agent and m.room are set.
func (m *memberFigures) read() *schedulepb.Figures {
	// If no compaction runs before the sizes are read, and none begins until afterwards, the sizes show all the space
	// that the compacted revision has freed.
	compactedBefore := m.state.Store.CompactRevision()
	compacting := m.state.Store.Compacting()
	account := m.account()
	sizes, raft := m.state.Backend.Sizes(), m.node.Status()
	// The alarm and its end must use the same size, which includes the changes that wait for the next commit.
	file := m.state.Backend.QuotaBytes()
	pending := max(0, file-sizes.File)
	disks := m.space.Measure() // a compaction may just have ended, or the member that asks may share this disk
	f := &schedulepb.Figures{
		Member: m.id, Name: m.cfg.Name, IsLeader: raft.Lead == m.id, IsLearner: m.state.Learner.Load(),
		File: file, InUse: sizes.Live() + pending, Quota: m.limit.Bytes(),
		Applied: raft.Applied, Commit: raft.Commit,
		Revision: m.state.Store.Revision(), CompactRevision: m.state.Store.CompactRevision(),
		NoSpace: m.alarms.raised(m.id, pb.AlarmType_NOSPACE),
		Corrupt: m.alarms.raised(m.id, pb.AlarmType_CORRUPT) || m.healer.Outvoted(),
	}
	compacting = compacting || f.CompactRevision != compactedBefore
	f.KnowsLimits, f.ChecksRestoreTask = true, true // 0.12.0 reads them
	f.BacksUpInPause = true
	f.Unconfirmed = m.state.Store.Unconfirmed()
	f.ChecksItself, f.Damage, f.WantsComparison = m.healer != nil, m.healer.Status(), m.healer.WantsComparison()
	f.Time = m.clock().UnixNano()
	reportDisks(f, disks, m.peers.RoomForState(raft.Applied))
	reportSafety(f, disks, m.safety)
	if m.wayBack != nil {
		m.wayBack.describe(f)
	}
	f.Account = account
	if warning := m.warning(); warning != nil && len(m.alarms.list()) == 0 {
		f.Forecast = warning.Text
	}
	if len(m.state.Alarms.List(pb.AlarmType_NOSPACE)) > 0 {
		f.FitsIn, f.EnoughRetentions = int64(m.room.FitsIn()), m.room.EnoughRetentions()
	}
	if m.writesWait != nil && m.writesWait() {
		f.WritesWaitFor = m.room.WritesWaitFor()
	}
	if m.writeRate != nil {
		f.WriteRate = m.writeRate()
	}
	f.Settings = m.settings.Report()
	f.Retention = describeRetention(m.settings)
	f.ShortenedRetention = m.room.ShortenedRetention()
	f.LogKept, f.LogLimit = m.node.KeptLog()
	paced := m.pace.Stats()
	f.Debt = paced.Debt
	f.AllowedDebt = paced.AllowedDebt
	f.CompactionWaits = m.state.Store.CompactionWaits()
	if m.files != nil {
		f.InvalidFiles = m.files.Problems()
	}
	if m.expiring != nil {
		f.ExpiringCertificates = m.expiring()
	}
	if m.guard != nil {
		f.RefusedClients = m.guard.RefusedClients()
		f.PeerRefusals = m.guard.PeerRefusals()
	}
	f.Contacts = m.contacts()
	f.VotersKnown = int64(m.votes.Known())
	job := m.state.Cluster.Downgrade()
	versionFits := !job.Enabled || job.TargetVersion == m.state.Cluster.Version()
	f.PlainLog = m.state.Cluster.PlainLog() && m.node.StopsEtcd() == 0 && versionFits
	if disks.Err != nil {
		f.Unhealthy = "cannot determine the free space of its disk: " + disks.Err.Error()
	}
	if m.logSync != nil {
		f.LogSync = int64(m.logSync())
	}
	if m.stalledFor != nil {
		f.LogStalledFor = int64(m.stalledFor())
	}
	f.CommitStalledFor = int64(m.commits.For())
	if m.logStall != nil && m.logStall() != nil {
		f.Unhealthy = health.LogStalled // and not Busy: its work may hang, too, and the others must not wait for that
	} else if time.Duration(f.CommitStalledFor) >= commitHangsAfter {
		f.Unhealthy = health.CommitStalled
	} else if p, _ := m.agent.Progress(); p.Task != nil {
		f.Busy = p.Phase
	} else if m.defrag.isRunning() {
		f.Busy = "defragmentation without a maintenance task"
	}
	f.Jobs, f.CompactionStalledFor = m.allJobs(), int64(m.state.Store.CompactionStalledFor())
	// The list of jobs contains a compaction only while it deletes revisions. If a compaction is in progress but not in the list, add it.
	if compacting && !maintenance.Compacting(f) {
		f.Jobs = append(f.Jobs, &schedulepb.Job{Job: JobCompaction, Since: f.Time})
	}
	return f
}

// contacts returns whether this member reaches the others, and for how long.
func (m *memberFigures) contacts() (out []*schedulepb.Contact) {
	m.mu.Lock()
	defer m.mu.Unlock()
	first := map[uint64]time.Time{} // replaces m.mu.connected, so that removed members are forgotten
	for _, other := range m.state.Cluster.Members() {
		silent, heard, known := m.peers.Silence(other.ID)
		if !known {
			continue
		}
		since := m.peers.ActiveSince(other.ID)
		first[other.ID] = cmp.Or(m.mu.connected[other.ID], since)
		c := &schedulepb.Contact{Member: other.ID, Silent: int64(silent), Heard: heard, Interrupted: !since.Equal(first[other.ID])}
		if !since.IsZero() {
			c.Connected = max(1, int64(time.Since(since)))
		}
		out = append(out, c)
	}
	m.mu.connected = first
	return out
}

// allJobs returns all jobs that run on this member: the jobs in the list, and the open maintenance task if the list does not contain it.
func (m *memberFigures) allJobs() []*schedulepb.Job {
	var out []*schedulepb.Job
	for _, j := range m.jobs.List() {
		since := m.clock().Add(-time.Since(j.Since)) // correct even if the clock was set after the job began
		out = append(out, &schedulepb.Job{Job: j.Job, Phase: j.Phase, Done: j.Done, Total: j.Total, Since: since.UnixNano()})
	}
	p, _ := m.agent.Progress()
	if p.Task == nil || p.Task.Kind == schedulepb.Kind_DEFRAG && m.defrag.isRunning() {
		return out
	}
	return append(out, &schedulepb.Job{
		Job: maintenance.KindName(p.Task.Kind), Phase: p.Phase, Done: p.Done, Total: p.Total, Since: p.Task.Begun,
	})
}

const (
	// syncTimeout is the longest time that syncTimer waits for the disk.
	syncTimeout = 2 * time.Second
	// syncInterval is how long a measurement is reused, so that frequent requests do not keep the disk busy.
	syncInterval = 10 * time.Second
)

// syncTimer measures how long it takes to write and sync a small file. The zero value is ready for use.
type syncTimer struct {
	mu struct {
		sync.Mutex
		began time.Time     // start of the last measurement
		took  time.Duration // result of the last measurement that has ended; 0 if it failed
		ended chan struct{} // closed at the end of the last measurement; nil if there was none
	}
}

// read returns the result of a new or recent measurement in dir. If the measurement takes longer than syncTimeout, read
// returns the time elapsed so far.
func (s *syncTimer) read(ctx context.Context, dir string) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	began, ended := s.measure(dir)
	if routine.Await(ctx, ended) != nil {
		return time.Since(began)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.took
}

// measure starts a measurement unless one is in progress or recent. A sync cannot be interrupted, so the goroutine may outlive the
// caller.
func (s *syncTimer) measure(dir string) (began time.Time, ended <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.ended != nil {
		select {
		case <-s.mu.ended:
			if time.Since(s.mu.began) < syncInterval {
				return s.mu.began, s.mu.ended
			}
		default:
			return s.mu.began, s.mu.ended
		}
	}
	done, start := make(chan struct{}), time.Now()
	s.mu.began, s.mu.ended = start, done
	go func() {
		defer close(done)
		err := writeSynced(dir)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.mu.took = time.Since(start); err != nil {
			s.mu.took = 0
		}
	}()
	return start, done
}

// writeSynced writes a small file, syncs it and removes it. If the process is killed in between, the next start recognizes the file by
// its name and removes it.
func writeSynced(dir string) error {
	f, err := os.CreateTemp(dir, "tmp-sync-")
	if err != nil {
		return err
	}
	_, err = f.Write(make([]byte, 4096))
	return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
}
