// Package smoke runs through an operator's everyday work with upkeep and upkeepctl: starting, writing, compacting,
// defragmenting, restoring a backup, and `upkeep local`. It does so natively, and with the programs for Windows if Wine
// is installed. The steps are the same for each system:
//
//	p := native(t)    // or windows(t)
//	p.run("put", "k", "v")
//
// docs/platforms.md describes what each system supports.
package smoke
