// Package manual runs the commands of the manual as a reader would type them, and compares their output with the page.
//
// # What is run
//
// The commands in the blocks that are marked as console run in the order of the page:
//
//	m1,m2,m3$ upkeep --join m1,m2,m3
//	$ upkeepctl --endpoints m1:2379 put greeting hello
//	OK
//
// The prompt names the machines on which a command runs. The machine mN has the address 10.0.0.N, and a bare $ is the reader's own
// machine. Each machine has one shell, a directory and a network namespace, so the pages can use the usual ports, and reach nothing outside
// the test. Namespaces need Linux and root; otherwise the pages are skipped. testdata/shell.sh stands in for systemctl, scp and make.
//
//   - A command continues after a backslash, and to the end of a loop or of a here document that ends with END.
//   - A command that starts a server continues in the background, and replaces the previous server on its machine.
//   - A step that the text describes in words stands in a comment, which readers do not see: <!-- m3$ systemctl stop upkeep -->
//   - $checkout is the root of the source code.
//
// # What is compared
//
// A command without output on the page must succeed. Any other command must print the output on the page, apart from white space, IDs,
// times, and the values that the table varying lists for the page. An ellipsis (…) stands for any text. Commands that depend on the progress of the
// cluster, such as `member list`, are repeated until their output matches, as an operator would do.
//
// With UPKEEP_REWRITE=1, the test replaces each output that does not match:
//
//	UPKEEP_REWRITE=1 go test ./tests/e2e/manual -run TestPages/members
//
// # Procedures
//
// The pages with procedures run a second time, as the package installs a member: with a config file, a separate WAL
// directory, and the unit's rules for restarts. testdata/installed.sh translates their commands as
// docs/recovery.md tells the reader to.
//
// In both runs, a witness keeps a list of acknowledged keys and a watcher. Comments instruct it to use a machine, or
// without a name, the reader's member:
//
//	<!-- witness: write m1 -->   writes keys that must survive
//	<!-- witness: risk m2 -->    writes keys that the procedure is going to lose
//	<!-- witness: check m3 -->   fails if the keys or the watcher have suffered more than the section warns of
//
// # Other blocks
//
// Blocks that are marked as sh cannot run in a test, for example because they install a package or wait for input. TestPaths checks the
// directories and the targets of make in them, and TestDocumentedCommands in tests/e2e/ctl checks their commands and flags.
package manual
