// Package release has the version of Upkeep, for programs that do not link the server.
package release

const (
	// Version is the version of Upkeep.
	Version = "0.14.0"
	// Previous is the oldest release beside which a member works. tests/releases checks it against Version.
	Previous = "0.13.0"
)
