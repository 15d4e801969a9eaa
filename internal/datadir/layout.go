package datadir

import "path/filepath"

// CheckpointName is the name of the file beside the database that has the index and the checksums.
const CheckpointName = "index.checkpoint"

// Snap returns the directory of the database in a data directory.
func Snap(dir string) string { return filepath.Join(dir, "member", "snap") }

// Database returns the path of the database in a data directory.
func Database(dir string) string { return filepath.Join(Snap(dir), "db") }

// WAL returns the directory of the WAL in a data directory, unless --wal-dir has moved it.
func WAL(dir string) string { return filepath.Join(dir, "member", "wal") }
