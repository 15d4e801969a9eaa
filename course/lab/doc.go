// Package lab parses lessons about the store from text files, and runs them on a cluster:
//
//	l, err := lab.Parse("versions.md", text)  // the error lists every mistake with its line
//	s := lab.NewSession(l, 0, cluster, false)
//	s.Run(ctx)                                // runs the next command, or continues with the next step
//	s.Answer(ctx, "2")                        // reports whether the answer is right
//	s.State()                                 // everything that a terminal or a page shows
//
// A session may have several views, such as a terminal and a browser. Each of them can act on the session. The channel
// from Changed tells the other views to show the new State. FORMAT.md describes the file format.
package lab
