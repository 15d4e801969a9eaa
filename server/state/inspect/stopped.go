package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// Directory is the data directory of a stopped member, of Upkeep or etcd.
type Directory struct {
	LogDir, SnapDir string // LogDir contains the log segments, SnapDir the .snap files
	Database        string
}

// Log returns entries of a stopped member's log, and a list of the log files. If parts of the log or the database cannot be read, the
// response describes the damage. If the member is running, Log returns backend.ErrLocked.
func (d Directory) Log(ctx context.Context, r *inspectpb.LogRequest) (*inspectpb.LogResponse, error) {
	files, err := logFiles(vfs.OS{}, d.LogDir, d.SnapDir)
	if err != nil {
		return nil, err
	}
	resp := &inspectpb.LogResponse{Member: &inspectpb.Member{Time: time.Now().UnixNano()}, Files: files, FirstIndex: files[0].Index}
	var damage []string
	db, err := backend.OpenFile(ctx, d.Database)
	switch {
	case errors.Is(err, backend.ErrCorrupt), errors.Is(err, fs.ErrNotExist):
		damage = append(damage, fmt.Sprintf("revisions are unknown, because the database cannot be read: %v", err))
	case err != nil:
		return nil, err
	default:
		defer db.Close()
		resp.Durable, _ = db.Applied()
		resp.Applied = resp.Durable
	}
	log, found, err := d.read(r, resp)
	if err != nil {
		return nil, err
	}
	resp.Damage = strings.Join(append(damage, found...), "; ")
	resp.Entries = log.show(resp.Applied)
	if db != nil {
		err = completeFrom(db, resp)
	}
	return resp, err
}

// read reads the requested part of the log, sets the range of the log in resp, and returns descriptions of any damage.
func (d Directory) read(r *inspectpb.LogRequest, resp *inspectpb.LogResponse) (*section, []string, error) {
	var newest uint64
	for _, f := range resp.Files {
		if f.Kind == kindSegment {
			newest = f.Index
		}
	}
	end := &filedLog{section: &section{from: newest}, tail: wal.Tail{Last: newest - 1}}
	if _, err := end.read(d.LogDir); err != nil {
		return nil, nil, err
	}
	resp.LastIndex, resp.Committed = end.tail.Last, min(end.tail.Last, end.state.GetCommit())
	resp.FirstIndex = max(resp.FirstIndex, end.first)
	resp.Member.MemberId, resp.Member.ClusterId = end.metadata.GetNodeID(), end.metadata.GetClusterID()
	from, count, err := window(r, resp.FirstIndex, resp.LastIndex)
	if err != nil {
		return nil, nil, err
	}
	log := &filedLog{section: &section{from: from, count: count}}
	log.tail.Last = log.from - 1
	damage, err := log.read(d.LogDir)
	if err != nil {
		return nil, nil, err
	}
	if resp.FirstIndex = max(resp.FirstIndex, log.first); r.FirstIndex != 0 && r.FirstIndex < resp.FirstIndex {
		return nil, nil, notInLog(r.FirstIndex, resp.FirstIndex, resp.LastIndex)
	}
	return log.section, damage, nil
}

// filedLog holds a section of the log, the metadata and the hard state, as read from the files of the log.
type filedLog struct {
	*section
	metadata *walpb.Metadata
	state    *raftpb.HardState
	// tail starts before the first entry to read.
	tail wal.Tail
	// first is the index of the first entry after the last gap, or 0 if there is no gap. There is a gap if the member has received a
	// database from another member instead of the missing entries.
	first uint64
}

// read reads the log, starting with the segment that contains the first entry of the section. It returns descriptions of any damage.
func (l *filedLog) read(dir string) (damage []string, err error) {
	torn, err := wal.ReadSince(vfs.OS{}, dir, l.from, l.record)
	corrupt := &wal.CorruptError{}
	switch {
	case errors.As(err, &corrupt):
		return []string{fmt.Sprintf("%s at offset %d: %s; later entries cannot be read", corrupt.File, corrupt.Offset, corrupt.Reason)}, nil
	case torn != "":
		return []string{"the last write is incomplete, which the next start repairs: " + torn}, nil
	}
	return nil, err
}

func (l *filedLog) record(r wal.Record) error {
	switch r.Type {
	case wal.TypeMetadata:
		l.metadata = &walpb.Metadata{}
		return l.metadata.UnmarshalVT(r.Data)
	case wal.TypeState:
		l.state = &raftpb.HardState{}
		if err := proto.Unmarshal(r.Data, l.state); err != nil {
			return err
		}
		l.tail.Commit(l.state)
	case wal.TypeSnapshot:
		s := &walpb.Snapshot{}
		if err := s.UnmarshalVT(r.Data); err != nil {
			return err
		}
		if l.tail.Replace(s) {
			l.first, l.entries = s.GetIndex()+1, nil
			l.from = max(l.from, l.first)
		}
	case wal.TypeEntry:
		e := &raftpb.Entry{}
		if err := proto.Unmarshal(r.Data, e); err != nil {
			return err
		}
		l.tail.Append(e)
		l.add(e)
	}
	return nil
}

// completeFrom adds information from the database to resp: the revisions of the store, and the name of the member.
func completeFrom(db *backend.File, resp *inspectpb.LogResponse) error {
	store, err := mvcc.OpenFile(db)
	if err != nil {
		return err
	}
	resp.Revisions = &inspectpb.Revisions{Current: store.Revision(), Compacted: store.CompactRevision()}
	resp.Member.Name, err = nameOf(db, resp.Member.MemberId)
	return err
}
