package executor

import (
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/maintenance"
)

// The names of jobs that report progress.
const (
	JobDefrag     = "defragmentation"
	JobCompaction = maintenance.JobCompaction
	JobSnapshot   = "snapshot"
	JobHash       = "hash"
)

// JobProgress is the progress of one job.
type JobProgress struct {
	Job   string // one of the constants above
	Phase string
	// Done and Total are in revisions for a compaction, and in bytes for other jobs. Total is 0 if it is unknown.
	Done, Total int64
	Since       time.Time
}

// progressLogInterval is how often the progress of a long job is logged.
const progressLogInterval = 10 * time.Second

// Jobs lists the jobs that run on this member. The zero value is an empty list.
type Jobs struct {
	mu   sync.Mutex
	jobs []*Job
}

// Job is one running job. Only the goroutine that runs the job calls its methods.
type Job struct {
	list   *Jobs
	logger *zap.Logger
	now    JobProgress // guarded by list.mu
	logged time.Time   // time of the last log line
}

// Start adds a job to the list.
func (l *Jobs) Start(job, phase string, logger *zap.Logger) *Job {
	now := time.Now()
	j := &Job{list: l, logger: logger, logged: now, now: JobProgress{Job: job, Phase: phase, Since: now}}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs = append(l.jobs, j)
	return j
}

// List returns the progress of all jobs, oldest first.
func (l *Jobs) List() []JobProgress {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]JobProgress, len(l.jobs))
	for i, j := range l.jobs {
		out[i] = j.now
	}
	return out
}

// Report sets the progress, and logs it every progressLogInterval.
func (j *Job) Report(phase string, done, total int64) {
	j.list.mu.Lock()
	j.now.Phase, j.now.Done, j.now.Total = phase, done, total
	p := j.now
	j.list.mu.Unlock()
	if now := time.Now(); now.Sub(j.logged) >= progressLogInterval {
		j.logged = now
		j.logger.Info("maintenance is in progress", zap.String("job", p.Job), zap.String("phase", p.Phase),
			zap.Int64("done", p.Done), zap.Int64("total", p.Total), zap.Duration("for", now.Sub(p.Since)))
	}
}

// End removes the job from the list.
func (j *Job) End() {
	j.list.mu.Lock()
	defer j.list.mu.Unlock()
	j.list.jobs = slices.DeleteFunc(j.list.jobs, func(other *Job) bool { return other == j })
}
