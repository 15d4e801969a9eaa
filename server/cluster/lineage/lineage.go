// Package lineage distinguishes clusters that have the same ID.
//
// As in etcd, the IDs of a cluster and its members stay the same when a member is forced to continue alone, when a snapshot is restored with the
// same flags, and when the disks are copied. The old cluster may still exist in each case, and the two then write different logs under the same
// IDs. So each cluster also has a number, its lineage. Members send it with every call, and refuse calls from another lineage.
//
//	how the cluster came to be   its lineage                       why
//	founded                      the cluster ID
//	--force-new-cluster          random                            only one member chooses it
//	restored from a snapshot     derived from the content          the members are restored one by one, and must agree
//	restored from it again       derived from the last lineage     members of the last restore may still run
//	copied to another place      derived from the list in --join   the copies start one by one, too
//
// A member without a lineage sends none, and accepts all. That is what members of etcd do. A member that is new, or has
// just replaced such a program, learns the lineage from the members that accept it; see selfcheck.Checker.LearnLineage.
//
// The lineage is stored in a file of each member, and not in the replicated state. Programs that do not know it could not keep it there.
//
// # Who belongs to a cluster
//
// Addresses are reused, disks are copied, and flags are forgotten. So members trust IDs and majorities, and never an
// address or the word of one peer. tests/models/members.pml is a model of the four rules:
//
//  1. Only a member's own majority can remove it. "You were removed" from a peer only starts an inquiry
//     (server/cluster/selfcheck/removal.go). A member that has lost its log also waits for such a majority before it
//     sets its data aside (server/cluster/boot/give_up.go).
//  2. Every call between members names the cluster and the member that it is meant for
//     (raftnode/transport/addressee.go). So a machine that gets the address of a lost voter does not count as this
//     voter.
//  3. Forcing makes a new cluster, and so does a restore, or a copy that runs elsewhere. Rule 2 keeps their lineages
//     apart. A new flag for forcing acts whenever the majority is lost, and always on a copy, which then never calls
//     its original. A forgotten one acts only if the others cannot form a majority; see [Decide]. A member that starts
//     beside a forced successor is held: it takes no part in raft, and only a new flag can force it
//     (server/cluster/selfcheck/successor.go). Two clusters that meet are rivals, and both report the split brain
//     (server/cluster/joining/rivals.go).
//  4. Joining needs the consent of both sides. A member admits machines only if it was started with --join, or if the
//     policy wants a number of voters. A machine joins a member in its own list, or a caller with the same list and the
//     same secret (server/cluster/joining/founding_decide.go).
//
// # Limits
//
// A split brain remains possible in these cases:
//
//   - Both of two voters restart with a new --force-new-cluster while they are partitioned. Both are then forced.
//   - A held member restarts while it is partitioned from the whole forced cluster. It accepts writes until it reaches
//     a member of that cluster that has quorum.
//   - The forced member answers later than the one second for which a starting member waits. Both sides report this.
//   - A member has lost lineage.json, and takes the side of the first member that accepts it. If the file was deleted,
//     a forgotten --force-new-cluster also counts as new.
//   - All running members have missed a change of the voters. --force-new-cluster-on counts only the voters that they
//     know, so it may act although a quorum still has its disks.
//
// It may go unreported if the forced cluster has lost the forced member and has moved to new addresses, if the forced
// member had no data and its flags named no other member, or if two members were each restored as a cluster of one, and
// their flags do not name each other (server/cluster/joining/separate.go).
//
// In two cases, the wrong side yields:
//
//   - A restored member is forced, and the same snapshot is restored again. The forced cluster holds the new one, and
//     the advice names a running member for removal, which may be refused.
//   - A member that was left behind joins the forced cluster once that has the addresses of most of its other voters.
//     This is wrong if it has missed the addition of voters, and none of these answers. It sets its data aside.
package lineage

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Record says to which cluster a data directory belongs, and how the member was last started.
type Record struct {
	Cluster uint64 `json:"cluster"`
	// Lineage is 0 until the member has learned it.
	Lineage uint64 `json:"lineage,omitempty"`
	// Join is the list in --join.
	Join []string `json:"join,omitempty"`
	// WAL is the directory of the log, relative to the data directory unless it is set with --wal-dir. "" means unknown.
	WAL string `json:"wal,omitempty"`

	// Restored is the revision at which this member was restored or forced, or 0.
	Restored int64 `json:"restored,omitempty"`
	// Next replaces Lineage at the next start, unless a leader has written to the restored log by then.
	Next uint64 `json:"next,omitempty"`

	// Forced means that the last start had --force-new-cluster, with or without effect.
	Forced bool `json:"forced,omitempty"`
	// ForcedIn is the absolute path that the data directory had at that start. "" means unknown.
	ForcedIn string `json:"forcedIn,omitempty"`
	// Pending and Preset say that this flag is a KeptFlag or a PresetFlag.
	Pending bool `json:"pending,omitempty"`
	Preset  bool `json:"preset,omitempty"`
	Ancestry

	// Successors contains the members of the forced clusters beside which this member was held.
	Successors Successors `json:"successors,omitempty"`

	// Damaged means that the content of the file is lost.
	Damaged bool `json:"-"`
}

// Flag returns the meaning that --force-new-cluster has at the next start.
func (r Record) Flag() Flag {
	switch {
	case r.Damaged: // the flag may have stayed in the settings, so it gets the meaning with the least effect
		return PresetFlag
	case !r.Forced:
		return NewFlag
	case r.Pending:
		return KeptFlag
	case r.Preset:
		return PresetFlag
	}
	return ForgottenFlag
}

// Successors maps the peer URLs of the members of forced clusters to the ID of the member that was forced out of
// this cluster.
type Successors map[string]uint64

// URLs returns the sorted peer URLs.
func (s Successors) URLs() []string { return slices.Sorted(maps.Keys(s)) }

// Ancestry describes the clusters that a member has left because it was forced. Members that join it later inherit
// this.
type Ancestry struct {
	// Ancestors are their lineages.
	Ancestors []uint64 `json:"ancestors,omitempty"`
	// Survivors contains, for each of them, the ID of the member that was forced out of it. Upkeep 0.6.0 knows only the
	// last of these IDs, Survivor. 0 means unknown.
	Survivors map[uint64]uint64 `json:"survivors,omitempty"`
	Survivor  uint64            `json:"survivor,omitempty"`
	// Home contains the peer URLs that this member had in them, and Former those of their other members. While the
	// member runs at Home, it looks for a second cluster at Former.
	Home   []string `json:"home,omitempty"`
	Former []string `json:"former,omitempty"`
	// NeverCall contains the peer URLs of the original, if this member is a copy. It never calls them.
	NeverCall []string `json:"shunned,omitempty"`
	// Host is the address of this machine as the original saw it when the copy was forced. "" means unknown.
	Host string `json:"host,omitempty"`
}

// SurvivorOf returns the ID of the member that was forced out of an ancestor, or 0 if it is unknown.
func (p Ancestry) SurvivorOf(ancestor uint64) uint64 {
	if len(p.Ancestors) > 0 && p.Ancestors[len(p.Ancestors)-1] == ancestor {
		return p.Survivor
	}
	return p.Survivors[ancestor]
}

// Leave returns the Ancestry after one more member was forced out of a lineage.
func (p Ancestry) Leave(lineage, survivor uint64) Ancestry {
	next := p
	next.Ancestors = Remember(p.Ancestors, lineage)
	next.Survivor = survivor
	next.Survivors = map[uint64]uint64{}
	for _, ancestor := range next.Ancestors {
		next.Survivors[ancestor] = p.SurvivorOf(ancestor)
	}
	next.Survivors[lineage] = survivor
	return next
}

// mostRemembered limits the lists in an Ancestry.
const mostRemembered = 32

// Remember returns a list of an Ancestry with more values. If it becomes too long, the oldest ones are dropped.
func Remember[T comparable](list []T, more ...T) []T {
	list = slices.Clone(list)
	for _, value := range more {
		list = append(slices.DeleteFunc(list, func(old T) bool { return old == value }), value)
	}
	return list[max(0, len(list)-mostRemembered):]
}

// Read returns the record in the directory of a database. It returns the zero value if there is no file, and sets only
// Damaged if the file is damaged. In both cases, the member learns its lineage again.
func Read(files vfs.FS, dir string) (Record, error) {
	r, err := datadir.ReadJSON[Record](files, filepath.Join(dir, datadir.Lineage))
	r.Damaged = errors.Is(err, datadir.ErrDamaged)
	if r.Damaged || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return r, nil
	}
	return r, err
}

// Write stores the record durably in the directory of a database.
func (r Record) Write(files vfs.FS, dir string) error {
	return datadir.WriteJSON(files, filepath.Join(dir, datadir.Lineage), r)
}

// WALOf returns Record.WAL for a value of --wal-dir.
func WALOf(flag string) string { return filepath.Clean(cmp.Or(flag, "member/wal")) }

// Match reports whether two lineages may be the same one.
func Match(a, b uint64) bool { return a == b || a == 0 || b == 0 }

// forced returns the lineage for a member that continues alone.
func forced() uint64 { return rand.Uint64() | 1 }

// restored returns the lineage of a restored cluster. So members that differ refuse each other, whatever the cause.
func restored(cluster uint64, revision int64, content uint64) uint64 {
	return derive(fmt.Sprintf("cluster %x restored at revision %d with content %x", cluster, revision, content))
}

// Again returns the lineage for a cluster that is restored from the same snapshot as the one with the given lineage.
func Again(lineage uint64) uint64 { return derive(fmt.Sprintf("lineage %x restored again", lineage)) }

// mostRestores is the number of consecutive restores of one snapshot that IsLater recognizes.
const mostRestores = 1000

// IsLater reports whether a lineage results from another one through calls of Again.
func IsLater(lineage, than uint64) bool {
	for range mostRestores {
		if than = Again(than); than == lineage {
			return true
		}
	}
	return false
}

// Copied returns the lineage of copied disks that run with another list in --join.
func Copied(cluster uint64, join []string) uint64 {
	return derive(fmt.Sprintf("cluster %x copied to %q", cluster, join))
}

func derive(origin string) uint64 {
	sum := sha256.Sum256([]byte(origin))
	return binary.BigEndian.Uint64(sum[:]) | 1
}
