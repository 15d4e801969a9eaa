package backend

import (
	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/internal/dbfile"
	"github.com/upkeep-kv/upkeep/backend/internal/trust"
)

// Op is a put or a deletion of one key. Its fields are Bucket, Key, Value and Delete.
type Op = dbfile.Op

// LockedError reports that another process holds the lock of the file at Path. PID and Command describe this process.
// PID is 0 if it could not be determined.
type LockedError = dbfile.LockedError

// MostBytes is the maximum size of a database, which depends on the address space of the system.
const MostBytes = dbfile.MostBytes

// LargeBytes is the size from which a start after a clean stop does not read the file. A basic cloud volume reads a
// smaller file within a second.
const LargeBytes = boltfile.LargeBytes

// Prefetcher loads the pages of a large file ahead of a long scan of the bucket Key, which may use several views. The
// zero value is ready to use. If the scan skips keys, set the field Wanted. The caller must call Close.
type Prefetcher = boltfile.Prefetcher

// Provenance says who has last written a file.
type Provenance = trust.Provenance

// Sealed is the Provenance of a file that has not changed since a clean stop.
const Sealed = trust.Sealed

const (
	// Foreign means that another program has committed since a clean stop. It may have rewritten anything.
	Foreign = trust.Foreign
)

type (
	// Expectation describes the changes that bucket Key must contain; see Backend.Expect.
	Expectation = trust.Expectation
	// ChangeCheck receives consecutive entries of bucket Key. Its errors describe a change that is wrong or missing.
	ChangeCheck = trust.ChangeCheck
)
