package raftnode

import "time"

// LogBusy returns how long the current write or sync of the log has been in progress, or 0 if there is none. It waits
// for no goroutine of the node.
func (n *Node) LogBusy() time.Duration { return n.cfg.WAL.Busy() }
