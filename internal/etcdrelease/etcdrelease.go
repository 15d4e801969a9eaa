// Package etcdrelease describes the differences between releases of etcd that an operator must know when members change
// between etcd and Upkeep.
package etcdrelease

import "fmt"

// firstPatch has the first patch release of each minor version that applies transactions as Upkeep does. Earlier ones
// check no permissions for the lease and the previous value of a put in a transaction, and some check none in nested
// transactions. Source: etcd's advisories GHSA-x35m-3gp4-4fh5 and GHSA-rfx7-8w68-q57q.
var firstPatch = map[int]int{5: 30, 6: 11}

// OlderRules returns a warning if a member runs a version of etcd that accepts writes which Upkeep refuses, and
// otherwise "".
func OlderRules(member, version string) string {
	var minor, patch int
	if _, err := fmt.Sscanf(version, "3.%d.%d", &minor, &patch); err != nil || patch >= firstPatch[minor] {
		return ""
	}
	return fmt.Sprintf("%s runs etcd %s, which checks fewer permissions in transactions; with authentication, it can "+
		"acknowledge writes that members of Upkeep do not store: upgrade it to etcd 3.%d.%d or later, or replace all "+
		"members at once", member, version, minor, firstPatch[minor])
}

// LearnersFlag describes the flag without which etcd does not start in a cluster with the given number of learners. It
// returns "" if none is needed.
func LearnersFlag(learners int) string {
	if learners <= 1 {
		return ""
	}
	return fmt.Sprintf("--max-learners=%d from version 3.6 on, because the cluster has %[1]d learners or standbys",
		learners)
}
