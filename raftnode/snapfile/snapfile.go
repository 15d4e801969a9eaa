package snapfile

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/snappb"
)

// ErrCorrupt is the class of errors for damaged files.
var ErrCorrupt = errors.New("snapfile: corrupt")

// The names of finished files end in suffix. Those of temporary files also begin with tempPrefix, and the server removes them at start.
const (
	suffix     = ".snap"
	tempPrefix = "tmp-"
)

// Snapshot is the content of a .snap file.
type Snapshot struct {
	Term, Index uint64
	ConfState   *raftpb.ConfState
	Members     []Member
	// Removed contains the IDs of removed members, which must not join again.
	Removed []uint64
	// V2Keys reports whether the file contains keys that clients have stored through the v2 API. Only etcd up to 3.5 can read
	// them, and Write omits them.
	V2Keys bool
	// Version is the cluster version, such as "3.7.0", or empty if none has been decided yet.
	Version string
}

// Member is a member of the cluster.
type Member struct {
	ID         uint64
	Name       string
	PeerURLs   []string
	ClientURLs []string
	IsLearner  bool
}

// Name returns the file name of a snapshot.
func Name(term, index uint64) string { return fmt.Sprintf("%016x-%016x%s", term, index, suffix) }

// Write stores s in dir, atomically and durably, and returns the path of the file.
func Write(fs vfs.FS, dir string, s *Snapshot) (path string, err error) {
	content, err := encode(s)
	if err != nil {
		return "", err
	}
	name := Name(s.Term, s.Index)
	path = filepath.Join(dir, name)
	return path, vfs.WriteFile(fs, filepath.Join(dir, tempPrefix+name), path, content)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Store returns the members and the version as JSON of etcd's v2 store. A snapshot that is sent to a member of etcd contains the same data.
func (s *Snapshot) Store() ([]byte, error) { return encodeStore(s) }

// ReadStore is the inverse of Store. The result has no term, index and raft configuration.
func ReadStore(store []byte) (*Snapshot, error) {
	s := &Snapshot{}
	return s, decodeStore(store, s)
}

func encode(s *Snapshot) ([]byte, error) {
	store, err := s.Store()
	if err != nil {
		return nil, err
	}
	data, err := proto.Marshal(&raftpb.Snapshot{
		Data:     store,
		Metadata: &raftpb.SnapshotMetadata{ConfState: s.ConfState, Index: &s.Index, Term: &s.Term},
	})
	if err != nil {
		return nil, err
	}
	sum := crc32.Checksum(data, castagnoli)
	return (&snappb.Snapshot{Crc: &sum, Data: data}).MarshalVT()
}

// Read reads and verifies a file.
func Read(fs vfs.FS, path string) (*Snapshot, error) {
	content, err := vfs.ReadFile(fs, path)
	if err != nil {
		return nil, err
	}
	s, err := decode(content)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorrupt, path, err)
	}
	return s, nil
}

func decode(content []byte) (*Snapshot, error) {
	var envelope snappb.Snapshot
	if err := envelope.UnmarshalVT(content); err != nil {
		return nil, err
	}
	if len(envelope.Data) == 0 {
		return nil, errors.New("no data")
	}
	if sum := crc32.Checksum(envelope.Data, castagnoli); sum != envelope.GetCrc() {
		return nil, fmt.Errorf("checksum is %x instead of %x", sum, envelope.GetCrc())
	}
	var inner raftpb.Snapshot
	if err := proto.Unmarshal(envelope.Data, &inner); err != nil {
		return nil, err
	}
	s := &Snapshot{
		Term: inner.GetMetadata().GetTerm(), Index: inner.GetMetadata().GetIndex(), ConfState: inner.GetMetadata().GetConfState(),
	}
	return s, decodeStore(inner.Data, s)
}

// List returns the names of the finished files in dir, newest first.
func List(fs vfs.FS, dir string) ([]string, error) {
	entries, err := fs.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	type named struct {
		term, index uint64
		name        string
	}
	var found []named
	for _, e := range entries {
		n := named{name: e.Name()}
		_, err := fmt.Sscanf(n.name, "%x-%x.snap", &n.term, &n.index)
		if err == nil && n.name == Name(n.term, n.index) {
			found = append(found, n)
		}
	}
	slices.SortFunc(found, func(a, b named) int {
		return cmp.Or(cmp.Compare(b.term, a.term), cmp.Compare(b.index, a.index))
	})
	names := make([]string, len(found))
	for i, n := range found {
		names[i] = n.name
	}
	return names, nil
}

// Purge removes the temporary files that a crash has left, and old finished files. keep is the number of finished files to keep, newest
// first; 0 keeps all of them. Purge returns the names of the removed files.
func Purge(fs vfs.FS, dir string, keep int) (removed []string, err error) {
	finished, err := List(fs, dir)
	if err != nil {
		return nil, err
	}
	var obsolete []string
	if keep > 0 && len(finished) > keep {
		obsolete = finished[keep:]
	}
	entries, err := fs.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if datadir.IsTemporary(e.Name()) && strings.HasSuffix(e.Name(), suffix) {
			obsolete = append(obsolete, e.Name())
		}
	}
	for _, name := range obsolete {
		if err := fs.Remove(filepath.Join(dir, name)); err != nil {
			return removed, err
		}
		removed = append(removed, name)
	}
	if len(removed) > 0 {
		err = fs.SyncDir(dir)
	}
	return removed, err
}
