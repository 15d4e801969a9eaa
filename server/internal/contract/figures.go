package contract

// These values of Figures.Unhealthy mean that a member does not help to commit entries. Members of different releases
// compare them, so they must not change.
const (
	NoAnswer   = "does not answer"
	LogStalled = "cannot write to its log"
)
