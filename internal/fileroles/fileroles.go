// Package fileroles names the roles that members create for --users-file. upkeepctl recognizes the users of the file
// by these roles.
package fileroles

const (
	// Prefix and the name of a user form the name of the role with this user's permissions. The user root has no such
	// role.
	Prefix = "users-file:"
	// History is the role that stores the versions of the file. It does not start with Prefix.
	History = "users-file-history"
)
