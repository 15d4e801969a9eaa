package backup

import (
	"context"
	"errors"
	"hash/crc32"
	"io"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/mvcc/revision"
	"github.com/upkeep-kv/upkeep/mvcc/times"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// ErrCompacted is returned by a Source if a part of the requested history has been compacted.
var ErrCompacted = snapshot.ErrCompacted

// Source is the member that is backed up. Its methods must not block the member's requests.
type Source interface {
	// Image returns a consistent copy of the database as it is now. The caller must close it.
	Image(ctx context.Context) (Image, error)
	// Entries calls fn for the entries of the bucket `key` with after < revision <= to, as they are stored, in
	// ascending order. It returns ErrCompacted if a compaction may have deleted some of them.
	Entries(ctx context.Context, after, to int64, fn func(k, v []byte) error) error
	// Tables calls fn with the database's newest revision and its position in the log. scan reads any bucket as it was
	// at that revision. It is valid only during the call.
	Tables(ctx context.Context, fn func(at Position, scan Scan) error) error
	// HashKV reads the whole history up to rev, and returns its hash. Error: ErrCompacted.
	HashKV(ctx context.Context, rev int64) (snapshot.KVHash, error)
	// CompactRevision returns the compacted revision, or -1 if there is none.
	CompactRevision() int64
	// Samples returns the recorded samples with revisions greater than rev, in ascending order.
	Samples(rev int64) []Sample
	// Times returns the times of the revisions greater than rev, and maybe of earlier ones.
	Times(rev int64) times.Table
}

// Scan reads a range of a bucket.
type Scan = revision.Scan

// Image is a consistent copy of a database.
type Image interface {
	// Size returns the expected number of bytes that WriteTo writes.
	Size() int64
	// WriteTo writes the database, at the pace that the source allows.
	io.WriterTo
	Scan(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error
	// Applied returns the index and the term of the last log entry that was applied to the database.
	Applied() (index, term uint64)
	Close() error
}

// Position describes the state of a member's database.
type Position struct {
	Revision        int64
	CompactRevision int64 // -1 if there is none
	Index, Term     uint64
}

// PositionOf reads the position of a database.
func PositionOf(scan Scan) (p Position, err error) {
	bounds, err := revision.ReadBounds(scan)
	if err != nil {
		return p, err
	}
	p.Revision, p.CompactRevision = bounds.Current, bounds.Compacted
	err = scan(schema.Meta, nil, nil, func(k, v []byte) error {
		switch string(k) {
		case schema.MetaConsistentIndex:
			p.Index, _ = schema.ParseUint64(v)
		case schema.MetaTerm:
			p.Term, _ = schema.ParseUint64(v)
		}
		return nil
	})
	return p, err
}

// maxMarks is the maximum number of marks in a backup. Each of its latest entries gets one.
const maxMarks = 32

// marker creates marks for the latest of the entries passed to it, which must be in ascending order.
type marker struct{ marks []Mark }

func (m *marker) entry(k, v []byte) error {
	rev, _, err := revision.ParseKey(k)
	if err != nil {
		return err
	}
	if len(m.marks) == maxMarks {
		m.marks = append(m.marks[:0], m.marks[1:]...)
	}
	sum := crc32.Update(crc32.Checksum(k, castagnoli), castagnoli, v)
	m.marks = append(m.marks, Mark{Revision: rev.Main, Sub: rev.Sub, CRC32C: sum})
	return nil
}

// errDiffers ends a scan at the first entry that differs.
var errDiffers = errors.New("an entry differs")

// entriesAfter returns the key at which entries with revisions above rev start.
func entriesAfter(rev int64) []byte {
	return revision.Start(max(rev, 0) + 1)
}

// marksOf returns marks for the latest entries of a database.
func marksOf(scan Scan, p Position) ([]Mark, error) {
	var m marker
	// Usually, each of the last maxMarks revisions has an entry. If a compaction has deleted some of them, the backup
	// gets fewer marks.
	err := scan(schema.Key, entriesAfter(p.Revision-maxMarks), nil, m.entry)
	return m.marks, err
}

// sameHistory compares the entries of a database with the marks of a backup, up to maxRev. same is false if an entry
// differs or is missing, unless a compaction may have deleted it. comparable is false if no marked entry was found, so
// that nothing could be compared.
func sameHistory(scan Scan, p Position, marks []Mark, maxRev int64) (same, comparable bool, err error) {
	if len(marks) == 0 {
		return true, false, nil
	}
	expected := make(map[revision.Revision]uint32, len(marks))
	missing := 0
	for _, m := range marks {
		expected[revision.Revision{Main: m.Revision, Sub: m.Sub}] = m.CRC32C
		if m.Revision > p.CompactRevision {
			missing++
		}
	}
	found := 0
	// The marks may begin in the middle of the oldest marked revision. Ignore the entries of this revision that have no
	// mark.
	first := marks[0].Revision
	err = scan(schema.Key, entriesAfter(first-1), entriesAfter(maxRev), func(k, v []byte) error {
		rev, _, err := revision.ParseKey(k)
		if err != nil {
			return err
		}
		sum, ok := expected[rev]
		switch {
		case !ok && rev.Main == first:
			return nil
		case !ok || sum != crc32.Update(crc32.Checksum(k, castagnoli), castagnoli, v):
			found = -1
			return errDiffers
		}
		found++
		if rev.Main > p.CompactRevision {
			missing--
		}
		return nil
	})
	if err != nil && err != errDiffers {
		return false, false, err
	}
	return found >= 0 && missing == 0, found > 0, nil
}
