// Package cluster has no code.
//
// The packages below it decide who the members are. A start begins in lifetime, and boot opens the files.
package cluster
