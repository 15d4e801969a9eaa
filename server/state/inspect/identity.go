package inspect

import (
	"errors"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/walpb"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

var errSeen = errors.New("seen")

// identityOf returns the cluster ID and the member ID in the log of a directory. They are 0 if there is no log, or if its beginning is
// damaged.
func identityOf(logDir string) (*walpb.Metadata, error) {
	owner := &walpb.Metadata{}
	if exists, err := wal.Exists(vfs.OS{}, logDir); err != nil || !exists {
		return owner, nil
	}
	_, err := wal.Read(vfs.OS{}, logDir, func(r wal.Record) error {
		if r.Type != wal.TypeMetadata {
			return nil
		}
		if err := owner.UnmarshalVT(r.Data); err != nil {
			return err
		}
		return errSeen
	})
	if corrupt := (&wal.CorruptError{}); errors.Is(err, errSeen) || errors.As(err, &corrupt) {
		return owner, nil
	}
	return owner, err
}

// nameOf returns the name that a member has in a database, or "" if the database does not contain the member.
func nameOf(db *backend.File, id uint64) (string, error) {
	members := membership.New(0, 0)
	if err := members.Load(db.Scan); err != nil {
		return "", err
	}
	m, _ := members.Member(id)
	return m.Name, nil
}
