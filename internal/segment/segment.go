// Package segment recognizes the files of a log by their names.
//
// Code that moves or removes a log must not rely on the ending .wal, because --wal-dir may be a directory in which an
// operator keeps other files with this ending.
package segment

import (
	"path/filepath"
	"regexp"
)

var name = regexp.MustCompile(`^[0-9a-f]{16}-[0-9a-f]{16}\.wal$`)

// Is reports whether the file at path has the name of a segment.
func Is(path string) bool { return name.MatchString(filepath.Base(path)) }
