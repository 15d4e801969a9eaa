// Package faults causes faults between clients and members:
//
//	injector.Order(verbs.Command{Verb: "fail", What: verbs.LostAnswer}, nil)
//	a, _ := faults.AccessOf(put)
//	a.From, a.Member = client, "m1"
//	injector.For(a).Suffer(ctx, rest, calls, execute) // executes the put, and returns a timeout
//
// A fault comes from a command of the test, or from a [Schedule]. For maintenance in a schedule, the package only says
// when it is due, and keeps other requests out with a [Gate]. The caller has the members, and does the maintenance.
package faults
