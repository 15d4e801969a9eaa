package simulation

import (
	"time"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// variant is the state of the features that only some runs use.
type variant struct {
	off      map[*cluster.Member]bool // the members that were stopped or killed
	machines *machines                // nil unless the members were started with --join
	backups  *backups                 // nil unless the run takes backups and restores them
	moves    int
	free     string // an address that a machine has had, or ""
	// syncTime is the longest time that a sync takes on a healthy disk. If syncs take no time, a power cut between two of them loses nothing.
	syncTime time.Duration
	// padding makes some values larger than a page of the disk, so that a power cut can tear their records in the log.
	padding int
}

// chooseVariant decides which features the nth run with all kinds of steps uses, and returns the options for its
// cluster. Only calm runs use --join, because replacing a member takes many seconds at any pace.
func (r *run) chooseVariant(n uint64, long bool) []cluster.Option {
	entries := uint64(200) // between two snapshots
	if r.pace = busy(); n%2 == 0 {
		r.pace, entries = calm(r.rng, long), 30
	}
	keepLog := -r.rng.Int64N(2) // decides whether members that lag get entries of the log or a state transfer
	options := []cluster.Option{cluster.LogSegments(256 << 10), cluster.Configure(func(c *config.Config) {
		c.SnapshotCount, c.SnapshotCatchUpEntries, c.Upkeep.KeepLogBytes = entries, entries/3, keepLog
	})}
	if r.pace.retention > 0 {
		options = append(options, cluster.Retention(r.pace.retention))
	}
	if n%3 != 0 {
		r.syncTime, r.padding = 5*time.Millisecond, 12<<10
		options = append(options, cluster.LogSegments(64<<10))
	}
	if n%4 == 2 {
		options = append(options, r.useJoin()...)
	}
	if n%5 == 1 || n%5 == 4 {
		options = append(options, r.useRepository()...)
	}
	return options
}
