//go:build !linux

package dbfile

import (
	"io/fs"
	"os"
)

// FollowRename does nothing. Only Linux has a file system whose descriptors do not survive a rename.
func (*DB) FollowRename(string, *os.File, func(*os.File) (fs.FileInfo, error)) (unlock func() error, err error) {
	return nil, nil
}
