package contract

// These values of Figures.Unhealthy mean that a member does not help to commit entries. Members of different releases
// compare them, so they must not change.
const (
	NoAnswer   = "does not answer"
	LogStalled = "cannot write to its log"
)

// DetailCompacted is a detail in the outcome of a defragmentation: the compacted revision at its start. It is not a
// number if the member was still deleting revisions.
const DetailCompacted = "compacted"
