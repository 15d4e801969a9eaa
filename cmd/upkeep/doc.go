// Upkeep is the server: one member of a replicated key-value store that speaks etcd's API.
//
//	upkeep                              run a cluster of one on ports 2379 and 2380, with its data in default.etcd
//	upkeep --name m1 --data-dir /data   run a member; flags, environment and config file are those of etcd, see package server/config
//	upkeep local                        run a whole cluster on this machine, see package cmd/upkeep/local
//	upkeep local --virtual              the same in virtual time, for tests in any language, see package harness/engine
//	upkeep learn 1.1                    play a lesson on a separate small cluster, see package cmd/upkeep/learn
//	upkeep help, upkeep version         the same as --help and --version
//	upkeep completion bash              print a script that completes commands and flags, see package cmd/upkeep/commandline
//
// The exit code is 0 for --help and --version, 2 for an invalid command line, and 1 for any other error that prevents
// the member from serving. SIGTERM and SIGINT stop the member gracefully. The program then ends itself with the same
// signal, so that the parent process sees the cause.
package main
