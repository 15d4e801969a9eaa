// Package integrity damages members of whole clusters. It checks that the damage is found and assigned to the right
// member, that it causes no further harm, and that it can be repaired. The clusters run in one process and in virtual
// time. Tests that depend on the order of writes to a real disk, or on etcd itself, are in tests/e2e/recovery.
package integrity
