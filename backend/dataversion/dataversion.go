// Package dataversion decides whether a database is too new to start from. A start, a restore and the verification of a
// snapshot share this decision, so that a file that cannot start is reported before it is needed.
package dataversion

import (
	"fmt"
	"strings"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
)

const (
	// Newest is the newest version from which a member starts.
	Newest = "3.7.0"
	// Convertible is the newest version that `upkeepctl migrate` reads. Its database has the same buckets as Newest. A
	// member still does not start from it, because its cluster may send log entries that only the newer etcd can apply.
	Convertible = "3.8.0"
)

// Older reports whether version a is older than b. Versions have the form "3.6.0", and the empty version is the oldest.
func Older(a, b string) bool {
	pad := func(v string) string {
		parts := strings.Split(v, ".")
		for i, p := range parts {
			parts[i] = strings.Repeat("0", max(0, 6-len(p))) + p
		}
		return strings.Join(parts, ".")
	}
	return a == "" || pad(a) < pad(b)
}

// Scan reads a range of a bucket.
type Scan = func(bucket schema.Bucket, start, end []byte, fn func(k, v []byte) error) error

// Read returns the storage version and the cluster version of a database, if it has them.
func Read(scan Scan) (versions []string, err error) {
	for _, where := range []struct {
		bucket schema.Bucket
		key    string
	}{{schema.Meta, schema.MetaStorageVersion}, {schema.Cluster, schema.ClusterVersion}} {
		start, end := schema.KeyRange(where.key)
		err := scan(where.bucket, start, end, func(_, v []byte) error {
			versions = append(versions, string(v))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return versions, nil
}

// TooNew describes a database that is newer than the program.
type TooNew struct{ version, supported string }

// Check returns nil unless one of the versions of a database is newer than the supported one.
func Check(supported string, versions ...string) *TooNew {
	newest := supported
	for _, v := range versions {
		if Older(newest, v) {
			newest = v
		}
	}
	if newest == supported {
		return nil
	}
	return &TooNew{newest, supported}
}

// String returns the rest of a sentence that begins with the name of the database.
func (n *TooNew) String() string {
	return fmt.Sprintf("is of version %s, and the newest that can be started from is %s", n.version, n.supported)
}

// Remedy says how to start from a data directory with this database. walDir is empty if the WAL is in its usual place.
func (n *TooNew) Remedy(dataDir, walDir string) string {
	if Older(Convertible, n.version) {
		return "use a newer version of Upkeep, or the program that wrote the data"
	}
	flags := []string{"--data-dir", dataDir}
	if walDir != "" {
		flags = append(flags, "--wal-dir", walDir)
	}
	return "convert the directory with " + cmdline.Ctl("migrate", flags...) + ", and likewise that of each other member"
}
