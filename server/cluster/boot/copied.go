package boot

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/cluster/lineage"
)

// CheckPlace is called before a member with --join starts. If its list has no machine in common with that of its last start, either the cluster
// has moved, or this is a copy of a disk that runs elsewhere. A copy must not take the place of its original, so the machines are asked:
//
//	the original of this member runs, or another copy has found its own   a copy: it gets the lineage of the copies
//	the cluster runs at its old addresses, and not in the new list        uncertain: CheckPlace waits, and the log says why
//	anything else                                                         the member has moved
func CheckPlace(ctx context.Context, o Options, listen Listen) error {
	record, err := lineage.Read(o.Disk.Files(), NewDir(o.Config).Snap)
	list, unreadable := o.Config.Machines()
	if err != nil || unreadable != nil || len(record.Join) == 0 || overlap(record.Join, list) {
		return nil // the start reports the errors
	}
	return runPreflight(o, listen, false, func(r *preflight) error {
		for {
			list, _ := r.cfg.Machines() // if it is a file, it may have been corrected
			replies, ofCopies := r.askAround(ctx), lineage.Copied(r.clusterID, list)
			if slices.ContainsFunc(replies, func(a reply) bool { return r.isDuplicate(a) || a.inList && a.From.Lineage == ofCopies }) {
				r.logger.Warn("this data directory is a copy, and its original cluster runs elsewhere; the copies form a cluster of their own",
					zap.Strings("join-before", record.Join), zap.Strings("join", list))
				next := r.record
				next.Lineage, next.Join, next.Successors = ofCopies, list, nil
				return next.Write(r.disk.Files(), r.dir.Snap)
			}
			original := r.findOriginal(replies, list)
			if original == "" {
				return ctx.Err()
			}
			if err := r.wait(ctx, fmt.Sprintf("the cluster of this data directory runs at %s, but none of its members is in --join. If this member "+
				"has moved, add one of them to --join. If this is a copy, start the other copies", original)); err != nil {
				return err
			}
		}
	})
}

// findOriginal returns the address of a member that runs where it was before, if the running cluster has nothing to do with the list.
func (r *preflight) findOriginal(replies []reply, list []string) (url string) {
	for _, a := range replies {
		switch {
		case !r.isSameCluster(a) || !a.From.HasLeader:
		case a.inList || overlap(a.From.List, list):
			return ""
		case a.From.MemberId == a.expected.ID:
			url = a.url
		}
	}
	return url
}

// locateCopy returns the peer URLs of a forced copy that has the --join of its original, and listed for any other
// member. Such a copy cannot ask the machines in --join for its address. If it kept the URLs of the original, clients
// that follow its member list would send their commands there.
func (b *Boot) locateCopy(listed []string, isAlone bool) ([]string, error) {
	record, err := lineage.Read(b.Disk.Files(), b.dir.Snap)
	if err != nil {
		return nil, dirError("--data-dir", b.dir.Root, err)
	}
	scheme := b.Config.PeerScheme() + "://"
	list, _ := b.Config.Machines() // none if the list cannot be read
	mayAsk := func(machine string) bool { return !slices.Contains(record.NeverCall, scheme+machine) }
	if len(list) == 0 || slices.ContainsFunc(list, mayAsk) || !isAlone && !overlap(listed, record.NeverCall) {
		return listed, nil
	}
	if fixed := b.Config.PeerURLs(); len(fixed) > 0 {
		return fixed, nil
	}
	listen := b.Config.ListenPeerURLs[0]
	host := listen.Hostname()
	if host == "" || net.ParseIP(host).IsUnspecified() {
		name, _ := os.Hostname()
		host = cmp.Or(record.Host, name, "localhost")
	}
	return []string{scheme + net.JoinHostPort(host, listen.Port())}, nil
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(machine string) bool { return slices.Contains(b, machine) })
}
