// Package engine executes the commands of package verbs on a cluster, and serves this cluster to programs in any
// language:
//
//	c, err := engine.Start(engine.Settings{Members: 3, Listen: listen, DataDir: dir, Speed: 1})
//	said, err := c.Do(ctx, verbs.Command{Verb: "advance", By: 2 * time.Hour}) // returns within seconds
//
// It assembles three parts, none of which knows the engine:
//
//	package      has                                                        does not know
//	fleet        the members, virtual or as processes                       clients, tests
//	clientpath   ports, connections, faults of requests, and renewals       which kind of member is behind a port
//	history      the test: its expectations and its timeline                ports, processes
//
// Commands are functions on these parts, and run one at a time (commands.go). virtual.go assembles a cluster in the
// bubble of package vclock. processes.go assembles one in real time, with a relay in front of each process. A schedule
// can also do maintenance around a request (disturb.go).
//
// A test of a part is in the package of this part, and gets a whole cluster from package enginetest.
package engine
