package phrases

const (
	// Prefix and the name of a user form the name of the role with this user's permissions. The user root has no such
	// role.
	FileRolePrefix = "users-file:"
	// History is the role that stores the versions of the file. It does not start with Prefix.
	HistoryRole = "users-file-history"
)
