package scenario

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/raftnode/wal"
)

// closeCluster ends the members. For virtual ones, it also reports the audit, and checks their files. A goroutine that
// they leave behind makes package synctest panic.
func (s *Session) closeCluster() error {
	members := s.cluster.List()
	err := s.cluster.Close()
	err = errors.Join(err, s.audit.Err())
	if err != nil || !s.stage.virtual() {
		return err
	}
	for _, m := range members {
		err = errors.Join(err, checkFiles(m))
	}
	return err
}

func checkFiles(m localcluster.Member) error {
	dir := filepath.Join(m.DataDir, "member")
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil // the script has wiped it
	}
	problems, err := backend.Check(context.Background(), filepath.Join(dir, "snap", "db"))
	if err != nil {
		return fmt.Errorf("checking the database of %s: %w", m.Name, err)
	}
	if len(problems) > 0 {
		return fmt.Errorf("the database of %s is damaged: %v", m.Name, problems)
	}
	if _, err := wal.Load(vfs.OS{}, filepath.Join(dir, "wal")); err != nil {
		return fmt.Errorf("checking the log of %s: %w", m.Name, err)
	}
	return nil
}
