// Package leftover recognizes the temporary files that a member writes next to its database.
//
// A member writes a file under a temporary name, and renames it when it is complete. If the member is killed in
// between, the file stays until the next start removes it. Such a file may be empty or incomplete, and its name may end
// like that of a finished file, as in tmp-restore.db. It is not a sign of damage.
package leftover

import "strings"

// Prefix begins the names of these files.
const Prefix = "tmp"

// Is reports whether a file with this name, in the directory of the database, is temporary.
func Is(name string) bool { return strings.HasPrefix(name, Prefix) }
