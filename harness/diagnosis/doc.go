// Package diagnosis finds the mistakes of a client in its traffic. A cluster adds each [Fact] of a test to a [Log]:
//
//	watch      watcher 1 of prefix svc/
//	watch-end  watcher 1, the connection has broken
//	deleted    svc/1, at revision 7
//	watch      watcher 2 of prefix svc/, from revision 7
//	watch-end  watcher 2, compacted
//	watch      watcher 3 of prefix svc/, from revision 9
//
// [Test.Causes] applies the rules to these facts, and returns a sentence for each match: "the watcher of prefix svc/
// was canceled by a compaction, and started again at revision 9 without a new list, so it never learned that svc/1 was
// deleted".
//
// The traffic does not show what a program needs, and clients that share their endpoints count as one. So most rules
// only explain why a test has failed. Those for which [Rule.Sure] is true describe a mistake in any program.
package diagnosis
