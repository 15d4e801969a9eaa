package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/machine"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/raftnode/memnet"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
)

// ErrMayLoseWrites means that the data of a stopped cluster is too incomplete to be sure of all acknowledged writes.
var ErrMayLoseWrites = errors.New("the latest writes could be lost")

// Salvage copies the newest data of a stopped cluster into the directory work. It returns the path of a database for
// Restore, and the member that it comes from. The path is empty if no member has data. The members are only read.
//
// Among any majority, the newest log has all acknowledged writes. With force, Salvage also accepts fewer members, and
// takes an older log if the newest one is unusable.
func Salvage(ctx context.Context, members []Place, work string, force bool) (path string, from Place, err error) {
	candidates, damage := newestFirst(members)
	if len(candidates) == 0 {
		return "", from, damage
	}
	if !force && 2*len(candidates) < len(members) {
		err = fmt.Errorf("only %d of %d members have data, so %w", len(candidates), len(members), ErrMayLoseWrites)
		return "", from, errors.Join(damage, err)
	}
	for _, from := range candidates {
		if path, err = applyLog(ctx, from, work); err == nil {
			return path, from, detach(path, true)
		}
		if ctx.Err() != nil {
			return "", from, ctx.Err()
		}
		if damage = errors.Join(damage, fmt.Errorf("copying %s: %w", from.DataDir, err)); !force {
			return "", from, fmt.Errorf("%w; with the data of another member, %w", damage, ErrMayLoseWrites)
		}
	}
	return "", from, damage
}

// newestFirst returns the members whose logs can be read, in the order in which raft prefers them as leaders.
func newestFirst(members []Place) (readable []Place, damage error) {
	ends := map[Place][]uint64{}
	for _, p := range members {
		dir := filepath.Join(p.DataDir, "member", "wal")
		if exists, err := wal.Exists(vfs.OS{}, dir); err == nil && !exists {
			db := filepath.Join(p.DataDir, "member", "snap", "db")
			if _, err := os.Stat(db); err == nil {
				damage = errors.Join(damage, fmt.Errorf(
					"%s has no log; to use its data, copy it to another directory, and start with --fresh --from", db))
			}
			continue
		}
		log, err := wal.Load(vfs.OS{}, dir)
		if err != nil {
			damage = errors.Join(damage, fmt.Errorf("reading %s: %w", dir, err))
			continue
		}
		readable, ends[p] = append(readable, p), []uint64{log.Snapshot.GetTerm(), log.Snapshot.GetIndex()}
		if n := len(log.Entries); n > 0 {
			ends[p] = []uint64{log.Entries[n-1].GetTerm(), log.Entries[n-1].GetIndex()}
		}
	}
	slices.SortStableFunc(readable, func(a, b Place) int { return slices.Compare(ends[b], ends[a]) })
	return readable, damage
}

// longestReplay is how long the copy of a member may take to apply its log.
const longestReplay = 5 * time.Minute

// applyLog returns the path of a database with all entries of a member's log. After a crash, the member's own database
// lacks the latest ones. So a copy of the member runs for a moment, alone and in a network in memory.
func applyLog(ctx context.Context, p Place, work string) (path string, err error) {
	m := machine.New(memnet.New(1), nameOf(p.Number), 0, filepath.Join(work, nameOf(p.Number)), machine.Options{})
	if err := os.CopyFS(filepath.Join(m.Dir, "member"), os.DirFS(filepath.Join(p.DataDir, "member"))); err != nil {
		return "", err
	}
	cfg := m.Config([]config.Member{{Name: m.Name, PeerURLs: []string{m.PeerURL()}}}, config.ClusterNew)
	cfg.ForceNewCluster, cfg.MaxLearners = true, math.MaxInt8
	s, err := m.Start(ctx, cfg, server.Options{Logger: zap.NewNop()})
	if err != nil {
		return "", err
	}
	select {
	case <-s.Ready():
	case <-s.Done():
		err = s.Err()
	case <-time.After(longestReplay):
		err = fmt.Errorf("its log was not applied within %v", longestReplay)
	case <-ctx.Done():
		err = ctx.Err()
	}
	for _, alarm := range s.Alarms() {
		if alarm.Alarm == pb.AlarmType_CORRUPT && alarm.MemberID == s.ID() {
			err = errors.New("it has the alarm CORRUPT")
		}
	}
	return m.DatabaseFile(), cmp.Or(err, m.Stop())
}
