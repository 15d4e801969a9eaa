package boot

import (
	"errors"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Notes writes and removes the note that one run of the member leaves for the next start. See Note.
type Notes struct {
	Dir    Dir
	Files  vfs.FS
	Logger *zap.Logger
}

// Leave writes a note for the next start before the member stops.
func (n Notes) Leave(note Note) {
	if failed := n.Dir.WriteNote(n.Files, note); failed != nil {
		n.Logger.Error("failed to write a note for the next start", zap.Error(failed))
	}
}

// DropWanted removes the note that asks the next start to replace the database. It is called once this member has applied all entries that
// were committed before it started. One of them is the entry that could not be applied before the restart. So the cause of the failure, for
// example a full disk, is gone, and the database is good.
//
// If the note stayed, a later start with --rebuild-from-peers would replace the good database. If another failure writes a new note at the
// same moment, DropWanted may remove it. This is harmless, because the next start detects the failure even without a note.
func (n Notes) DropWanted() {
	switch err := os.Remove(n.Dir.NotePath()); {
	case err == nil:
		n.Logger.Info("applied the entry that failed before the restart; the database does not need to be replaced")
	case !errors.Is(err, fs.ErrNotExist):
		n.Logger.Warn("failed to remove the note that the database is damaged", zap.Error(err))
	}
}

// Readmitted reports whether this member was removed and added again since its last run, and must still be promoted to a voter.
func (n Notes) Readmitted() bool {
	note, err := n.Dir.ReadNote()
	return err == nil && note != nil && note.Reason == "" && note.Promote
}

// DropReadmitted removes the note which says that this member must be promoted to a voter. It is called after the promotion.
func (n Notes) DropReadmitted() {
	if err := os.Remove(n.Dir.NotePath()); err != nil {
		n.Logger.Warn("failed to remove the note that this member must be promoted", zap.Error(err))
	}
}
