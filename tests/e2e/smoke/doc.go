// Package smoke runs through an operator's everyday work with upkeep and upkeepctl: starting, writing, compacting,
// defragmenting, restoring a backup, `upkeep local` and a lab. It does so natively, and with the programs for Windows
// if Wine is installed. The steps are the same for each system:
//
//	p := native(t)    // or windows(t)
//	p.run("put", "k", "v")
//
// docs/installing.md describes what each system supports.
//
// Under Wine 8, `upkeep local --fresh` and the cleanup after a lab fail because Go's os.RemoveAll does, `cut N` takes
// effect late on a machine with many sockets, and the message about a port or a directory in use does not name the
// process. The system calls of macOS, and those that Wine only imitates, were checked against their documentation.
package smoke
