package peers

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

const (
	// stagedPrefix is the beginning of the name of an image for an online restore. The SHA-256 of the file follows.
	stagedPrefix = "restore-"
	stagedSuffix = ".restore.db"
	// StagedFor is how long a staged file is kept if no command uses it. After this time, the restore must have failed.
	StagedFor = time.Hour
)

// Staged returns the path of the staged file for an online restore. A start does not delete this file, because the command that uses it may
// already be in the log.
func (i *Images) Staged(sum string) string { return filepath.Join(i.snapDir, sum+stagedSuffix) }

// StagedImage returns the name with which a staged file is sent to other members.
func StagedImage(sum string) string { return stagedPrefix + sum }

// stagedSum returns the checksum in the name of an image. ok is false if the image is not for an online restore.
func stagedSum(image string) (sum string, ok bool) {
	sum, ok = strings.CutPrefix(image, stagedPrefix)
	return sum, ok && len(sum) == 64 && strings.Trim(sum, "0123456789abcdef") == ""
}

// Stage moves a received file to the path where the command of the online restore expects it.
func (i *Images) Stage(file, sum string) error {
	i.DropStaged(sum, StagedFor)
	return vfs.RenameDurably(i.files, file, i.Staged(sum))
}

// DropStaged removes all staged files that are older than age. The file whose checksum equals keep is not removed.
func (i *Images) DropStaged(keep string, age time.Duration) {
	files, err := vfs.Find(i.snapDir, "*"+stagedSuffix)
	if err != nil {
		i.logger.Warn("cannot look for the staged files of failed restores", zap.Error(err))
	}
	for _, file := range files {
		info, err := os.Stat(file)
		_, staged := stagedSum(StagedImage(strings.TrimSuffix(filepath.Base(file), stagedSuffix)))
		if err != nil || !staged || file == i.Staged(keep) || time.Since(info.ModTime()) < age {
			continue
		}
		if err := os.Remove(file); err != nil {
			i.logger.Warn("cannot remove the staged file of a failed restore", zap.String("file", file), zap.Error(err))
		}
	}
}

// DropImage removes the staged file of a failed restore.
func (i *Images) DropImage(name string) error {
	sum, ok := stagedSum(name)
	if !ok {
		return errUnwantedImage
	}
	if err := os.Remove(i.Staged(sum)); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
