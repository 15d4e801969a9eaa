package simulation

import (
	"time"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// variant is the state of the features that only some runs use.
type variant struct {
	off      map[*cluster.Member]bool // the members that were stopped or killed
	machines *machines                // nil unless the members were started with --join
	backups  *backups                 // nil unless the run takes backups and restores them
	// syncTime is the longest time that a sync takes on a healthy disk. If syncs take no time, a power cut between two of them loses nothing.
	syncTime time.Duration
	// padding makes some values larger than a page of the disk, so that a power cut can tear their records in the log.
	padding int
}

// chooseVariant decides which features a run uses, and returns the options for its cluster. The first six seeds have
// them in all combinations. Only calm runs use --join, because replacing a member takes many seconds at any pace.
func (r *run) chooseVariant(seed uint64) []cluster.Option {
	r.off = map[*cluster.Member]bool{}
	options := []cluster.Option{cluster.LosePages()}
	if seed%3 != 0 {
		r.syncTime, r.padding = 5*time.Millisecond, 12<<10
		options = append(options, cluster.LogSegments(64<<10))
	}
	if seed%4 == 2 {
		options = append(options, r.useJoin()...)
	}
	if n := seed % 5; n == 1 || n == 4 {
		options = append(options, r.useRepository()...)
	}
	return options
}
