package server

import "time"

// Limits lets a test shrink limits that have no flag, so that little data reaches the code for much data. A field that
// is zero keeps its usual value.
type Limits struct {
	// MessageBytes and MessagesInFlight limit the entries that a leader sends to a follower.
	MessageBytes, MessagesInFlight int
	// CheckpointInterval and CheckpointChanges determine when a checkpoint of the index is due.
	CheckpointInterval time.Duration
	CheckpointChanges  int
	// WatchQueue, WatchFeed and WatchHistory set QueueEntries, FeedCommits and CatchUpRevisions of watch.Config.
	WatchQueue, WatchFeed, WatchHistory int
	// PieceDivisor makes the first chunks of background work smaller, and PieceTime lets each chunk take time.
	PieceDivisor int
	PieceTime    time.Duration
	// MemoryBytes is the memory for the requests of clients, and Descriptors the limit of open files.
	MemoryBytes int64
	Descriptors uint64
}
