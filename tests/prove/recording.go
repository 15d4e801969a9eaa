package main

// recordingMutations break the recording of a cluster, or cause faults that only the check of a recording detects.
func recordingMutations() []mutation {
	truth := suite{"internal/harness/engine", "TestRecordingIsTrue"}
	return []mutation{{
		what:    "recording: the log after a state transfer is not recorded",
		excuse:  onlyCosts,
		file:    "raftnode/event.go",
		old:     "snapshot.GetIndex() > 0 {",
		mutated: "false {",
		tests:   []suite{truth},
	}, {
		what:    "recording: replaced entries stay in the state from which a recording begins",
		file:    "internal/harness/recording/state.go",
		old:     "m.log = m.log[:e.entries[0].Index-m.base-1]",
		mutated: "",
		tests:   []suite{{"internal/harness/engine", "TestForgottenEvents"}},
	}, {
		what:    "messages: a dropped message arrives",
		file:    "internal/harness/fleet/messages.go",
		old:     "	p.mu.pending = slices.DeleteFunc(p.mu.pending, func(other *Message) bool { return other == m })\n",
		mutated: "",
		tests:   []suite{{"internal/harness/engine", "TestMessagesAreLostAndLate"}},
	}, {
		what:    "messages: time passes for requests while it is held",
		file:    "internal/harness/vclock/bubble.go",
		old:     "case b.held.Load():",
		mutated: "case false:",
		tests:   []suite{{"internal/harness/engine", "TestStep"}},
	}}
}
