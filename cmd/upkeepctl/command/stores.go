//go:build !js

package command

import (
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/snapshot/backup/s3"
)

// openStore opens a directory or a bucket with backups.
func openStore(location string) (backup.Store, error) { return s3.Open(location) }
