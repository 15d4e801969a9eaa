// Package source opens stored keys by their name, and verifies them. Every command that reads such keys uses [Open], so
// all of them accept and refuse the same.
//
//	source                         recognized by                  verified with
//	a data directory               member/snap/db in it           its seal and its checksums, on a copy
//	a repository of backups        another directory, or a URL    the hashes in its manifests
//	text; see package keytext      its extension, a pipe, or -    its syntax
//	a snapshot, maybe compressed   any other file                 the hash at its end
//
// A source is either restored into a data directory, or read as a database with a history:
//
//	from, err := source.Open(ctx, "/var/backups/upkeep", source.Options{Repository: open, Target: target})
//	defer from.Close()
//	path, err := from.Database(ctx)
//
// Open makes the checks that cost little or need a copy. [Source.Database] and [Source.Restore] compare the hashes, so
// that a restore reads a snapshot only once.
//
// A target selects the backups to fetch. The other sources have all of their history in one database.
package source
