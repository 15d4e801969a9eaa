package project

// isOwn reports false, because a browser has no local clusters.
func isOwn(string) bool { return false }
