package lifetime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
)

// checkMisplaced returns an error if the member lacks a database or a log that etcd would find with the same settings.
// It would otherwise found an empty cluster. The tools for restores read their flags as etcd does.
func checkMisplaced(cfg *config.Config, logger *zap.Logger) error {
	dataDir, walDir, differ := cfg.EtcdDirs()
	if !differ {
		return nil
	}
	own, other := boot.NewDir(cfg), boot.NewDir(&config.Config{DataDir: dataDir, WALDir: walDir})
	ownDB, _ := os.Stat(own.DB) // the start reports the errors of its own directories
	ownLog, _ := own.Started()
	otherDB, _ := os.Stat(other.DB)
	otherLog, _ := other.Started()
	if ownDB == nil && otherDB != nil || !ownLog && otherLog {
		setting := fmt.Sprintf("data-dir to %q", absolute(dataDir))
		if walDir != cfg.WALDir {
			setting += fmt.Sprintf(" and wal-dir to %q", absolute(other.WAL))
		}
		return fmt.Errorf("this member has no data in %s, but etcd would find data with the same settings, because it "+
			"takes ~, quotes and the keys of a config file literally: to use that data, set %s; to start without it, "+
			"move it away", own.Data(), setting)
	}
	if otherDB != nil && !os.SameFile(ownDB, otherDB) {
		logger.Warn("ignored data that etcd would use with the same settings; to use it, set data-dir to its path",
			zap.String("data-dir", absolute(cfg.DataDir)), zap.String("ignored", absolute(dataDir)))
	}
	return nil
}

// warnOfLoneWAL reports a member that has a WAL, but no database. The operator may have meant to empty the machine, and
// have missed --wal-dir. The start continues, because a member that has only lost its database looks the same.
func warnOfLoneWAL(cfg *config.Config, logger *zap.Logger) {
	dir := boot.NewDir(cfg)
	started, _ := dir.Started() // the start reports the errors of its directories
	if _, err := os.Stat(dir.DB); !started || !errors.Is(err, fs.ErrNotExist) || dir.HasGivenUp() {
		return
	}
	// This start writes a new database, so it does not suffice to move the WAL afterwards.
	const remedy = "stop the member, and move both its data directory and the contents of wal-dir away"
	wal := zap.String("wal-dir", absolute(dir.WAL))
	switch {
	case cfg.FoundFrom != "":
		logger.Warn("ignored --found-from, because the WAL of the old member remains; to restore, "+remedy, wal)
	case cfg.WALDir != "":
		logger.Warn("found a WAL without a database, and continuing as the old member; to start empty, "+remedy, wal)
	}
}

func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}
