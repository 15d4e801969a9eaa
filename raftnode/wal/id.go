package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"syscall"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
)

// A log may be in another directory than the database. If one of the two is restored or replaced and the other is not, nothing else shows it:
// a restored member has the same ID as before. So each log has an ID of its own, and a file next to the database contains the same ID.

// IDFile is the name of the file with the ID of the log and that of its member, in the directory of the database.
const IDFile = datadir.LogID

// newID returns a random ID for a new log.
func newID() uint64 {
	for {
		if id := rand.Uint64(); id != 0 {
			return id
		}
	}
}

// SaveID writes the ID of a log, and that of the member to which it belongs, to the directory of the database.
func SaveID(fsys vfs.FS, database string, log *walpb.Metadata) error {
	content := fmt.Appendf(nil, "%016x %016x\n", log.GetLogID(), log.GetNodeID())
	return datadir.WriteChecked(fsys, filepath.Join(database, IDFile), content)
}

// removeID removes the ID of an earlier log from the directory of the database.
func removeID(fsys vfs.FS, database string) error {
	err := fsys.Remove(filepath.Join(database, IDFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, fsys.SyncDir(database))
}

// ReadID returns the ID of the log to which the database in a directory belongs, and that of its member. They are 0 if the directory does not
// contain them, or if the file is damaged. The log and the database are then compared like those of etcd.
func ReadID(fsys vfs.FS, database string) (log, member uint64, err error) {
	content, _, err := datadir.ReadChecked(fsys, filepath.Join(database, IDFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, datadir.ErrDamaged) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	if _, err := fmt.Sscanf(string(content), "%x %x", &log, &member); err != nil {
		return 0, 0, nil // a damaged file without a checksum
	}
	return log, member, nil
}
