package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// Contents describes the files in a member's data directory.
type Contents struct {
	Path string `json:"path"`
	// ClusterID, MemberID and Name identify the member to which the directory belongs. They are empty if they cannot be determined. The IDs
	// are hexadecimal.
	ClusterID string `json:"cluster_id"`
	MemberID  string `json:"member_id"`
	Name      string `json:"name"`
	Parts     []Part `json:"parts"`
}

// Part is a file, or a group of files with the same purpose.
type Part struct {
	Path  string `json:"path"` // relative to the data directory; contains a star if there can be several files
	Files int    `json:"files"`
	Bytes int64  `json:"bytes"`
	Holds string `json:"holds"`
}

// unfinished stands for the files that package datadir recognizes, and not for other files that match it.
const unfinished = "member/snap/" + datadir.TemporaryPrefix + "*"

// partsOf describes the files of a data directory by patterns. For each file, the first pattern that matches applies.
// A pattern that matches a directory at the top level covers all files in it.
var partsOf = []struct{ pattern, holds string }{
	{"member/snap/db", "the database"},
	{"member/wal/*.wal", "the log"},
	{unfinished, "files that are not finished; the next start removes them"},
	{"member/snap/*.snap", "raft snapshots: each names a log entry up to which everything was applied, and contains no keys"},
	{"member/snap/users-file.mark", "the last version of --users-file that this member has had"},
	{"member/snap/lineage.json", "which of several clusters with the same ID this member belongs to, and how it was last started"},
	{"member/snap/founding.json", "the ID of this disk and the founders of the cluster, for --join"},
	{"member/snap/rebuild.json", "the state of a repair that the next start continues"},
	{"member/snap/full-disk.mark", "a sign that this member has raised NOSPACE for its disk, and will lower it"},
	{"member/snap/outvoted.mark", "a sign that this member differs from the majority, and serves no keys"},
	{"member/snap/log.id", "the ID of the log to which the database belongs"},
	{"member/snap/index.checkpoint", "the revisions of each key, so that a start need not read the whole database"},
	{"member/snap/db.seal", "checksums from a clean stop, so that a start can find damage"},
	{"member/snap/*.restore.db", "the database for an online restore"},
	{"member/snap/*.snap.db", "a database that another member has sent"},
	{"member/snap/*.snap.db.part", "the start of a database that another member sends; the next start removes it"},
	{"member/snap/db.tmp.*", "a temporary copy for a defragmentation or a snapshot; the next start removes it"},
	{"member/snap/db.damaged-*", "a database that was set aside before a repair"},
	{"member/wal/*.wal.lost-*", "a segment of a log that was set aside before a repair"},
	{"member/wal/*.tmp", "an empty segment that the log will use next"},
	{"member/wal/*.broken", "a segment of the log as it was before a start removed its incomplete end"},
	{"safety/*", "the database before forcing or an online restore"},
	{"fixtures", "the certificates and keys for --auto-tls and --peer-auto-tls"},
	{"member.old-*", "the data of an earlier member on this machine, which was removed from its cluster"},
	{"restore.part", "a restore that is not finished"},
	{"assembly.part", "a restore of a backup that is not finished"},
	{"found-from.part", "a restore of --found-from that is not finished"},
	{"*", "files that do not belong to a member"},
}

// ErrNoDataDir means that a directory is not the data directory of a member.
var ErrNoDataDir = errors.New("not the data directory of a member")

// ContentsOf returns the contents of a data directory, of Upkeep or etcd. If a running member has a file open, ContentsOf does not read it,
// and only reports that it is open.
func ContentsOf(ctx context.Context, dir string) (*Contents, error) {
	if info, err := os.Stat(filepath.Join(dir, "member")); err != nil || !info.IsDir() {
		return nil, fmt.Errorf("%s is %w: it has no directory \"member\"", dir, ErrNoDataDir)
	}
	c := &Contents{Path: dir}
	found := make([]Part, len(partsOf))
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // removed since it was listed
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		p := &found[partFor(filepath.ToSlash(rel))]
		p.Files++
		p.Bytes += info.Size()
		return nil
	})
	if err != nil {
		return nil, err
	}
	owner, err := identityOf(datadir.WAL(dir))
	if err != nil {
		return nil, err
	}
	if owner.GetNodeID() != 0 {
		c.MemberID, c.ClusterID = fmt.Sprintf("%x", owner.GetNodeID()), fmt.Sprintf("%x", owner.GetClusterID())
	}
	for i, p := range found {
		if p.Files > 0 {
			p.Path, p.Holds = partsOf[i].pattern, partsOf[i].holds
			c.Parts = append(c.Parts, p)
		}
	}
	return c, c.look(ctx, owner.GetNodeID())
}

func partFor(path string) int {
	top, _, _ := strings.Cut(path, "/")
	for i, p := range partsOf {
		matchesFile, _ := filepath.Match(p.pattern, path)
		matchesTop, _ := filepath.Match(p.pattern, top)
		if matchesFile && p.pattern == unfinished && !datadir.IsTemporary(filepath.Base(path)) {
			break
		}
		if matchesFile || matchesTop {
			return i
		}
	}
	return len(partsOf) - 1
}

// look adds details to the descriptions of the log and the database.
func (c *Contents) look(ctx context.Context, member uint64) error {
	for i := range c.Parts {
		p := &c.Parts[i]
		var says string
		var err error
		switch p.Path {
		case "member/snap/db":
			says, err = c.lookAtDatabase(ctx, member)
		case "member/wal/*.wal":
			says, err = c.lookAtLog()
		}
		if err != nil {
			return err
		}
		if says != "" {
			p.Holds += ": " + says
		}
	}
	return nil
}

func (c *Contents) lookAtDatabase(ctx context.Context, member uint64) (string, error) {
	files, err := OpenFiles(ctx, datadir.Database(c.Path))
	locked := &backend.LockedError{}
	switch {
	case errors.As(err, &locked) && locked.PID > 0:
		return fmt.Sprintf("in use by process %d (%s): inspect that member with --endpoints", locked.PID, locked.Command), nil
	case errors.As(err, &locked):
		return "in use by another process: inspect that member with --endpoints", nil
	case errors.Is(err, backend.ErrCorrupt):
		return "damaged, " + err.Error(), nil
	case err != nil:
		return "", err
	}
	defer files.Close()
	if c.Name, err = nameOf(files.db, member); err != nil {
		return "", err
	}
	index, _ := files.db.Applied()
	says := fmt.Sprintf("keys up to revision %d", files.store.Revision())
	if compacted := files.store.CompactRevision(); compacted > 0 {
		says += fmt.Sprintf(", compacted at %d", compacted)
	}
	return fmt.Sprintf("%s; log entries up to %d are applied, and a start applies the later ones", says, index), nil
}

func (c *Contents) lookAtLog() (string, error) {
	dir := datadir.WAL(c.Path)
	segments, err := wal.Files(vfs.OS{}, dir)
	if err != nil || len(segments) == 0 {
		return "", err
	}
	return fmt.Sprintf("entries from %d on, in %s", segments[0].First, counted(len(segments), "segment")), nil
}
