// Package admin implements the gRPC service with which operators observe and control the maintenance of the cluster.
// etcd has no such service.
//
// A client can send each request to any member. To defragment the cluster on demand, it calls
//
//	Plan    kind DEFRAG      returns the members that would be defragmented now, and what delays each of them
//	Run     kind DEFRAG      opens run 7 with a command in the log; the leader then starts its tasks one after the other
//	Follow  run 7            sends events: m2 began; m2 freed 1.2 GiB; m3 began; …; the run is complete
//
// Status, History and GetPolicy read the replicated schedule. SetPolicy, Pause and CancelRun change it through the log.
// The service does not execute any maintenance itself: the coordinator and the agents in server/maintenance do.
package admin
