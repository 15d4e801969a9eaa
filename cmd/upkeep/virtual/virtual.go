// Package virtual runs a cluster in virtual time and serves it to programs outside, in any language:
//
//	c, err := virtual.Start(virtual.Settings{Members: 3, Listen: listen, DataDir: dir, Speed: 1})
//	said, err := c.Do(ctx, verbs.Command{Verb: "advance", By: 2 * time.Hour}) // returns within seconds
//
// It exports a part of package internal/harness/engine, which documents the types.
package virtual

import (
	"github.com/upkeep-kv/upkeep/internal/harness/engine"
	"github.com/upkeep-kv/upkeep/internal/harness/faults"
)

type (
	// Settings configures a cluster.
	Settings = engine.Settings
	// Cluster is a cluster in virtual time. It implements verbs.Cluster.
	Cluster = engine.Cluster
	// Recording is a part of the recording of a cluster.
	Recording = engine.Recording
	// Schedule lists faults that each test suffers. As text, it looks like "3:lost-answer,7:late".
	Schedule = faults.Schedule
	// ScheduledFault is a fault of one request.
	ScheduledFault = faults.ScheduledFault
)

// Schedulable are the faults that a schedule may contain.
var Schedulable = faults.Schedulable

// Start starts a cluster and returns once all members serve clients.
func Start(s Settings) (*Cluster, error) { return engine.Start(s) }

// ParseSchedule parses the text of a schedule.
func ParseSchedule(text string) (Schedule, error) { return faults.ParseSchedule(text) }
