// Package history records what happens during a test, and judges its expectations:
//
//	0.000s  a        put lock=a with lease 7 -> revision 2
//	0.000s  test     expect lock -> lock=a is expected to stay
//	5.200s  cluster  lease 7 expired because a never renewed it; deleted lock
//	5.200s  >>>      the test expects lock=a to stay, but its lease has expired
//
// A [Timeline] has these lines. [Members] adds elections to it, and [Changes] follows the keys. The package sends no
// requests: its caller passes in everything that it observes.
package history
