package datadir

import "github.com/upkeep-kv/upkeep/internal/lazyregexp"

// TemporaryPrefix begins the names of these files.
const TemporaryPrefix = "tmp"

// These are the exact names, because an operator may keep files with similar ones in the same directory.
var (
	probes = lazyregexp.New(`^tmp-(writable|sync)-[0-9]+$`)
	others = lazyregexp.New(`^tmp(` +
		`[0-9]+|` + // etcd receives a database under this name
		`-upload\.db[0-9]*|-image|-rebuild\.db|-restore\.db|-index\.checkpoint|-[0-9a-f]{16}-[0-9a-f]{16}\.snap|` +
		`-(founding|lineage|rebuild)\.json|-(full-disk|outvoted|users-file)\.mark|-log\.id|-db\.seal|-given-up)$`)
	copies = lazyregexp.New(`^(db\.tmp\.([0-9]+|replaced\.[0-9a-f]{16})|[0-9a-f]{16}\.snap\.db(\.part)?)$`)
)

// IsTemporary reports whether a file with this name, in the directory of the database, is temporary.
func IsTemporary(name string) bool { return IsProbe(name) || others.MatchString(name) }

// IsCopy is like IsTemporary, but also matches the copies of a defragmentation or a state transfer. Their space returns
// to the disk by itself.
func IsCopy(name string) bool { return IsTemporary(name) || copies.MatchString(name) }

// IsProbe reports whether a file with this name only tests its directory. The directory of the log can have such files.
func IsProbe(name string) bool { return probes.MatchString(name) }
