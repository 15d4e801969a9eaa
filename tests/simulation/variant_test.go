package simulation

import "github.com/upkeep-kv/upkeep/tests/cluster"

// variant is the state of the features that only some runs use.
type variant struct {
	off      map[*cluster.Member]bool // the members that were stopped or killed
	machines *machines                // nil unless the members were started with --join
	backups  *backups                 // nil unless the run takes backups and restores them
}

// chooseVariant decides which features a run uses, and returns the options for its cluster. The first six seeds have
// them in all combinations. Only calm runs use --join, because replacing a member takes many seconds at any pace.
func (r *run) chooseVariant(seed uint64) []cluster.Option {
	r.off = map[*cluster.Member]bool{}
	options := []cluster.Option{cluster.LosePages()}
	if seed%4 == 2 {
		options = append(options, r.useJoin()...)
	}
	if n := seed % 5; n == 1 || n == 4 {
		options = append(options, r.useRepository()...)
	}
	return options
}
