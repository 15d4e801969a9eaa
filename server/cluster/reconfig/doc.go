// Package reconfig proposes changes to the list that package membership stores, and transfers leadership. It also
// publishes the information that members need about each other.
//
// An operator adds the member m4 as a learner, and later promotes it:
//
//	Changer.Add        proposes a configuration change; once raft has applied it, the members connect to m4
//	Publication        m4 starts, receives the state, and publishes its name and client URLs through the log
//	Version            the leader raises the cluster version, if all members support a newer one
//	Changer.Promote    the leader checks that m4 has enough of the log, and makes it a voter
//
// When the leader stops, [Leadership.HandOver] transfers leadership first, so that clients need not wait for an election.
package reconfig
