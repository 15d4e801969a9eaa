// Package budget limits the memory and the processors that client requests use.
//
// The response to a large request uses memory until the client has received it, and a processor while it is read. Both are
// limited, so large requests may have to wait. Small responses only need memory, and rarely wait (TryReserve).
//
//	budget 400 MB, 1 processor        waiting     in memory
//	A, B and C ask for 300 MB each    A B C       -
//	A starts, B and C wait            B C         A reading, 300 MB
//	A is read; A's client receives    B C         A sending, 300 MB
//	100 MB were received              B C         A sending, 200 MB
//	200 MB were received              C           A sending, 100 MB; B reading, 300 MB
//
// Overload alone is no reason to refuse a request: clients would retry at once, which increases the load. A request waits
// until its own deadline. It is refused if its response is larger than the budget allows, or if so many requests wait that they
// use much memory themselves.
//
// # Turns
//
// Users take turns, and so do the connections of one user. So a client with a thousand waiting requests delays mostly
// itself: a request of another client waits for at most one of them.
//
// # Slow clients
//
// A response uses memory until the client has received it. If other requests wait for that memory, and the client stalls or
// receives less than leastRate, its connection is closed. If no request waits, clients may be arbitrarily slow.
//
// If the JSON gateway cannot stream a response, it converts the response as a whole, and keeps several copies. Their
// memory is released only when the client of the gateway has received everything.
//
// # Unlisted responses
//
// To find slow clients, the budget lists the responses under one lock. That lock would limit the reads of small
// responses on a member with many processors (BenchmarkSmallResponse). So while no request waits, such responses are
// only counted. A slow client is not disconnected for these unlisted responses. They may therefore take only a fiftieth
// of the budget, and a waiting request starts at the latest when the listed responses are sent.
//
// # Queues
//
// The budget also covers the events for watchers, until their clients have received them, and the proposals queued for the
// log. These queues can use at most a fifth of the budget, so there is always room for responses.
//
// Watchers and their keys can use up to half of the budget, for as long as their clients are connected.
package budget
