package command

import "github.com/upkeep-kv/upkeep/snapshot/backup"

// openStore opens a directory with backups. The playground has no network, so it does not link the client for buckets.
func openStore(location string) (backup.Store, error) { return backup.OpenStore(location) }
