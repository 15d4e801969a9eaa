package boot

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Note is the content of a file in the data directory. If the file exists, the member must fetch the state of another member at its next
// start, or must be promoted to a voter after the start.
type Note struct {
	Reason string `json:"reason"`
	// Index is the minimum applied index of the state.
	Index uint64 `json:"index"`
	// Automatic means that the member fetches the state even without --rebuild-from-peers.
	Automatic bool `json:"automatic"`
	// Readmit is the old ID of a member that has lost its log. This ID must not be used again. 0 means that the log was not lost.
	Readmit uint64 `json:"readmit,omitempty"`
	// Cluster is the ID of the cluster. It is set together with Readmit.
	Cluster uint64 `json:"cluster,omitempty"`
	// Rejoin means that the cluster has removed the member, and that it joins anew if it is started with --join.
	Rejoin bool `json:"rejoin,omitempty"`
	// Left means that an operator has removed the member, according to the other members.
	Left bool `json:"left,omitempty"`
	// Found reports whether this member was still in the cluster when its readmission began. If Found is true and the member is missing
	// later, the readmission has removed it. If Found is false, an operator has removed it on purpose.
	Found bool `json:"found,omitempty"`
	// Promote means that the member was a voter, and must be promoted again. After the member has fetched the state, the note contains
	// only this field.
	Promote bool `json:"promote,omitempty"`

	// newID is the ID that Readmit has obtained. It is not stored, because Readmit can be repeated.
	newID uint64
}

// NotePath returns the path of the note, which need not exist.
func (d Dir) NotePath() string { return filepath.Join(d.Snap, datadir.Note) }

// WriteNote writes and syncs the note. It replaces an earlier one.
func (d Dir) WriteNote(files vfs.FS, n Note) error {
	return datadir.WriteJSON(files, d.NotePath(), n)
}

// ReadNote returns the note, or nil if there is none. A damaged note is an error, because it may have said that the
// member must not vote, or that an operator has removed it.
func (d Dir) ReadNote() (*Note, error) {
	n, err := datadir.ReadJSON[Note](vfs.OS{}, d.NotePath())
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil // no note; if the data directory itself is a file, CheckDirectory or Prepare returns an error
	}
	if errors.Is(err, datadir.ErrDamaged) {
		return nil, fmt.Errorf("%w; it has recorded a repair or the removal of this member: start all other members, "+
			"so that they can check this one, and then remove the file", err)
	}
	if err != nil {
		return nil, dirError("--data-dir", d.Root, err)
	}
	return &n, nil
}
