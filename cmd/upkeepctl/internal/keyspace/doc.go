// Package keyspace reads the keys of a store at one revision, in the order of the keys, and compares two such states.
//
// A [Cursor] comes from a cluster ([FromCluster]) or from a database file ([FromFile]). [Compare] advances two of them
// side by side:
//
//	from   a=1   b=1         d=1
//	to     a=1   b=2   c=1
//	             |     |     |
//	       changed   added   deleted
//
// Nothing holds a whole state in memory. A cluster is read in pages. A file is ordered by revision, so its keys are
// sorted first, in a temporary file if there are many.
package keyspace
