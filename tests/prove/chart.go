package main

func chartMutations() []mutation {
	return []mutation{{
		what:    "chart: a member deletes pods during an ordinary rolling update",
		file:    "server/internal/statefulset/rollout.go",
		old:     "r.Status.ReadyReplicas == 0 &&",
		mutated: "r.Status.ReadyReplicas >= 0 &&",
		tests:   []suite{{"server/internal/statefulset", "TestUnblockRollout"}},
	}, {
		what:    "chart: a member deletes a crashing pod whose data would be lost",
		file:    "server/internal/statefulset/rollout.go",
		old:     " && v.PersistentVolumeClaim != nil",
		mutated: "",
		tests:   []suite{{"server/internal/statefulset", "TestUnblockRollout"}},
	}}
}
