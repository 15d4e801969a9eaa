// Package joining lets machines that are started with --join ask each other what they are, and decide which
// cluster they belong to.
//
// Each of them asks the others: machines without data, which want to found or join a cluster
// (server/cluster/boot/newcomer.go), and members. For example, m4 has no data, and m1 is a member:
//
//	m4  asks m1:2380       I am a machine without data; my process has the random ID K7Q…
//	m1                     I am a member of cluster 5f1b…, which has a leader. Your connection comes from 10.0.0.4.
//	m4  asks m1:2380       Add me to your cluster, as http://10.0.0.4:2380.
//	m1  asks 10.0.0.4:2380 to check that the other members will reach m4 there: the answer must come from process K7Q…
//	m1                     Your ID is 8211…, and these are the members.
//
// m4 is added as a learner, a standby that serves clients like a follower. server/maintenance/members.go promotes
// learners and replaces lost voters. Packages perimeter and lineage have the rules for who may join.
//
// If no machine has data, they found a cluster together; founding.go explains how.
//
// Package responder has the side of a running member. It also uses these questions to find members whose addresses have
// changed, and calls the other machines in the list. On Kubernetes, package statefulset supplies this list.
//
// With --join-token-file, each question and each answer proves that its sender knows the secret in this file; see Secret.
package joining
