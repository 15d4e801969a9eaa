// Package local is the command `upkeep local`, which runs a whole cluster on this machine. docs/local.md is its manual.
//
//	upkeep local                    foreground.go   a prompt in this terminal
//	                                attach.go       only the prompt, if the cluster runs in the background
//	upkeep local --demo             demo.go         the same with a load and a fast clock
//	upkeep local start              start.go        a cluster in a detached process, without a prompt
//	upkeep local --json             json.go         for the program that has started this one
//	upkeep local exec -- make test  exec.go         for one command
//	upkeep local --explore          explore.go      for one command, under many schedules of faults
//	upkeep local kill leader        remote.go       a command for a cluster that is running
//
// Each way to run a cluster first prepares a workspace (workspace.go): the directory, the ports, and the plan that
// results from the flags and from the last run (remember.go). Package localcluster starts the members. A control port
// (control.go) takes commands from other processes, which find its URL in the data directory (datadir.go).
package local
