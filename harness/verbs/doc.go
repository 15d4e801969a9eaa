// Package verbs defines the commands that control a cluster on this machine. The prompt of `upkeep local`, its HTTP API, the console and the
// documentation all use the same table:
//
//	typed    slow-disk 2 200ms
//	HTTP     POST /slow-disk/2?by=200ms
//	Go       Command{Verb: "slow-disk", Member: 2, By: 200 * time.Millisecond}
//
// A cluster implements [Cluster], and says which verbs it supports. Some of them need virtual time.
package verbs
