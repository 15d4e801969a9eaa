package cluster

import (
	"net"
	"time"
)

// forProgram contains the options for programs that serve a cluster to clients in other processes.
type forProgram struct {
	firstNumber    int
	clientListener func(net.Listener) net.Listener
	newTicker      func(time.Duration) (<-chan time.Time, func())
}

// FirstNumber sets the number in the name of the first member. The default is 0, so the members are m0, m1 and so on.
func FirstNumber(n int) Option { return func(o *options) { o.program.firstNumber = n } }

// ClientListener wraps the listener of each member's client port. The function wrap receives this listener and returns
// the one to use instead.
func ClientListener(wrap func(net.Listener) net.Listener) Option {
	return func(o *options) { o.program.clientListener = wrap }
}

// Ticker replaces the ticker that drives the heartbeats and elections of the members.
func Ticker(newTicker func(interval time.Duration) (ticks <-chan time.Time, stop func())) Option {
	return func(o *options) { o.program.newTicker = newTicker }
}

// Founded returns the number of members that were created so far, including removed ones.
func (c *Cluster) Founded() int { return len(c.created) }
