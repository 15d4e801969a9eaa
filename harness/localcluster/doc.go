// Package localcluster starts a cluster on this machine, remembers its members and their flags, and executes typed
// lines. The prompt of `upkeep local`, its other modes, the labs, the scenes and the playground all use it:
//
//	plan := localcluster.Plan{Members: 3, BasePort: 2379, Dir: dir}
//	c, err := localcluster.Start(localcluster.Config{Plan: plan})
//	err = c.Await(ctx)
//	said, err := c.Command(ctx, "kill leader") // "m2 was killed"
//	err = c.Close()
//
// A [Plan] determines the addresses, the directory and the flags of each member. The members are processes
// (processes.go), or run in virtual time (virtual.go). Package engine executes the commands on both.
package localcluster
