// Package fleet starts, stops, cuts and maintains the members of a cluster. It knows neither clients nor tests.
//
//	f := &fleet.Fleet{Runner: machines, Patience: 10 * time.Second}
//	err := f.Replace(ctx, nil) // founds the cluster
//	leader, err := f.Leader(ctx)
//	err = leader.Kill()
//	err = f.Operator().Compact(ctx, 7)
//
// A [Runner] creates the members. [Machines] runs them in this process, and the caller may supply one for processes of
// Upkeep or etcd. An [Operator] maintains both kinds through etcd's API.
//
// Package tests/cluster has no Fleet, because its tests choose the members and their settings. It uses the same parts:
// a [Member] with a [Virtual] machine, [Cuts] and the Operator.
package fleet
