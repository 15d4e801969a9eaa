// Package learn implements "upkeep learn": lessons about the store, in the terminal, on a small temporary cluster.
//
//	$ upkeep learn        lists the labs
//	$ upkeep learn 2.1    starts a cluster in a temporary directory, guides you through lab 2.1, and cleans up
//	$ upkeep learn FILE   does the same with a lab that you wrote
//
// With --browser, it serves the playground instead, and with --scenes, the short stories of package scenes.
//
// Package lab parses the files and tracks the learner's progress. Package local runs the members, and package labrun the
// commands of a lab. This package connects them and shows the lab in the terminal. lab/FORMAT.md explains how to write
// a lab.
package learn
