package room

// These details in the outcome of a defragmentation show later whether the content has changed. Earlier releases do not
// record them.
const (
	// DetailCompacted is the compacted revision at the start. It is not a number if the member was still deleting
	// revisions.
	DetailCompacted = "compacted"
	// DetailInUse is Figures.InUse at the start or at the end, whichever is larger. So pages that were freed during the
	// copy count as a change.
	DetailInUse = "in-use"
	// DetailStored is the sum of data and history at the start. Leases that end lower it, but may free no whole page.
	DetailStored = "stored"
)
