package machine

import (
	"io/fs"
	"math"

	"go.etcd.io/raft/v3/raftpb"
)

// PageCache decides what a power cut leaves of all files, including the database. Only Upkeep's own tests give a
// machine one; tests/support/pagecache has it, and documents its methods.
type PageCache interface {
	Mount(dir string) error
	Unmount()

	BeginSync(f OpenFile, changed Span) (complete func() error, err error)
	SyncDir(name string) error
	Renaming(from, to string)
	Sending(messages []*raftpb.Message)

	CutPower()
	CutPowerAt(seed uint64, at func(path string) bool, failed func())
	IsOff() bool
	PowerOn() error
}

// OpenFile is an *os.File or a vfs.File.
type OpenFile interface {
	Name() string
	Stat() (fs.FileInfo, error)
}

// Span is a range of bytes of a file, without the byte at the offset To. It is empty unless From is less than To.
type Span struct{ From, To int64 }

// WholeFile includes all bytes.
var WholeFile = Span{0, math.MaxInt64}

// with returns the smallest span that includes both.
func (s Span) with(other Span) Span {
	switch {
	case other.From >= other.To:
		return s
	case s.From >= s.To:
		return other
	}
	return Span{min(s.From, other.From), max(s.To, other.To)}
}
