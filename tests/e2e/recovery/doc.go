// Package recovery shows that real processes recover: from a long absence, from an online restore that goes wrong, and
// from data directories that do not match their past, such as emptied ones, copies and old versions.
//
// # A worked example
//
// m0 is stopped, and m1 and m2 acknowledge a put. Then all members stop, and m1's directory is deleted. m0 and m1 start
// with their usual flags. Together, they would be a majority that lacks the put.
//
//	m1: its log ends at index 3 of term 1, but according to the other members it had reached at least index 9 of term 2
//
// m1 ends with this message, and no leader is elected. When m2 starts, the put exists. With --rebuild-from-peers, m1
// then joins the cluster again on its own.
package recovery
