package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/raftnode/snapfile"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// This file contains functions for the log of both running and stopped members.

const (
	kindSegment  = "segment"
	kindSnapshot = "snapshot"

	usualEntries = 100
	mostEntries  = 1000
)

// window returns the index of the first requested entry, and the number of requested entries. The log contains the entries in [first,
// last].
func window(r *inspectpb.LogRequest, first, last uint64) (from uint64, count int, err error) {
	if count, err = limit("limit", r.Limit, usualEntries, mostEntries); err != nil {
		return 0, 0, err
	}
	switch {
	case r.FirstIndex == 0:
		return max(first, last-min(last, uint64(count))+1), count, nil
	case r.FirstIndex < first, r.FirstIndex > last:
		return 0, 0, notInLog(r.FirstIndex, first, last)
	}
	return r.FirstIndex, count, nil
}

func notInLog(index, first, last uint64) error {
	return status.Errorf(codes.OutOfRange, "entry %d is not in the log, which contains entries %d to %d", index, first, last)
}

var errEnough = errors.New("enough")

// logFiles returns the files of a log: the segments in order, followed by the snapshots, oldest first.
func logFiles(files vfs.FS, logDir, snapDir string) ([]*inspectpb.LogFile, error) {
	var out []*inspectpb.LogFile
	segments, err := wal.Files(files, logDir)
	if err != nil {
		return nil, err
	}
	for _, s := range segments {
		out = append(out, &inspectpb.LogFile{Name: s.Name, Kind: kindSegment, Bytes: s.Bytes, Index: s.First})
	}
	names, err := snapfile.List(files, snapDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for i := len(names) - 1; i >= 0; i-- {
		f := &inspectpb.LogFile{Name: names[i], Kind: kindSnapshot}
		if _, err := fmt.Sscanf(names[i], "%x-%x.snap", &f.Term, &f.Index); err != nil {
			return nil, err
		}
		info, err := files.Stat(filepath.Join(snapDir, names[i]))
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed in the meantime
		}
		if err != nil {
			return nil, err
		}
		f.Bytes = info.Size()
		out = append(out, f)
	}
	return out, nil
}
