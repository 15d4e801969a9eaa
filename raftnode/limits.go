package raftnode

import "time"

// The limits of the write path, in the order in which a put meets them. The package comment explains how they work together.

// Admission, on the member that receives the put (admission.go).
const (
	// While more than maxUnapplied committed entries wait to be applied, this member admits no clients' commands. The value is etcd's.
	maxUnapplied = 5000
	// maxPending is the number of commands that may wait for a result before clients' commands are no longer admitted. Other commands are
	// admitted up to twice this number, so that clients cannot block them. maxPendingBytes limits the size of the clients' commands that
	// wait for a result.
	maxPending      = 1 << 16
	maxPendingBytes = 64 << 20
	// smallBytes is the largest size of a small command. Small commands wait neither for the memory budget nor for large commands. Small
	// and large commands each have their own limit of maxPendingBytes.
	smallBytes = 16 << 10
	// copies is the number of copies of a command in memory until its call returns: one in the proposal and one in the log entry.
	copies = 2
)

// The shipment to the leader (shipment.go, backlog.go).
const (
	// windowTime is the time that a command should take under load, from being shipped to the leader until it is applied.
	windowTime = 500 * time.Millisecond
	// minWindow and maxWindow are the limits of backlog.window, in bytes. A member that was idle starts with minWindow, which is enough for
	// 50 MB/s if a command takes 5 ms. maxWindow limits the memory.
	minWindow = 256 << 10
	maxWindow = 8 << 20
	// proposeBytes limits the size of a shipment, and so of an entry with several commands. A single command may be larger.
	proposeBytes = 1 << 20
	// maxShipments is the number of shipments that a follower may have in flight. When it is reached, further commands wait and are
	// coalesced.
	maxShipments = 8
)

// The queues of the member that receives a shipment or an append (queues.go).
const (
	// queuedMessages is the capacity of each of the two queues for messages from other members. To limit the memory, at most largeMessages
	// of these messages may contain more than largeBytes of entries.
	queuedMessages = 4096
	largeMessages  = 32
	largeBytes     = 16 << 10
)

// Replication from the leader to a follower (raft.go).
const (
	// maxMessageBytes limits the size of the entries in one message. A single entry may be larger.
	maxMessageBytes = 1 << 20
	// maxInflight limits the messages with entries that are sent to a follower before it acknowledges them.
	maxInflight = 512
	// maxInflightBytes limits the total size of the entries that are sent to a follower before it acknowledges them. It is large enough to
	// keep a link of 100 MB/s busy. The transport queues four times as much for a peer before it drops messages.
	maxInflightBytes = 16 << 20
)

// The log on each member's disk (append.go).
const (
	// maxAppendJobs limits the jobs that wait for the disk. While there are this many, the member drops appends from the leader. This happens
	// only if the disk is full or hangs: the leader sends at most maxInflight messages with entries, or feedMessages from its log files,
	// before it needs an acknowledgement. After that, it sends one append for each heartbeat, so a dropped append is soon repeated.
	maxAppendJobs = 2 * feedMessages
	// syncBytes limits the size of the appends that share one sync. On a disk that writes 2 MB/s, a sync of this size
	// takes half a second, which is less than an election timeout. Thousands of small commands fit into it.
	syncBytes = 1 << 20
	// maxSyncBytes is the size above which one append takes several syncs. Raft joins all messages that arrive together
	// into one append, and a single sync of it would make a slow disk look like one that hangs (see overtaken.go). The
	// limit is above proposeBytes, so that the last command of a full shipment does not need a sync of its own.
	maxSyncBytes = proposeBytes * 3 / 2
)

// maxApplyingBytes limits the committed entries that are queued for the applier.
const maxApplyingBytes = 64 << 20
