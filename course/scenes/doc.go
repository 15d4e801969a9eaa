// Package scenes records short stories about a cluster, and turns them into pages that play without one.
// docs/course.md describes them.
//
//	recorded, err := scenes.Record(ctx, dir) // plays each script on a cluster of its own
//	pages := scenes.Pages(recorded)          // "index.html", "put.html", …
//
// A script acts on a real cluster in virtual time, waits for an event, and only then says what has happened:
//
//	t.do("kill 1")
//	t.await("end member=1")
//	t.say("The leader crashes.")
//
// The page shows a sentence when its picture reaches the event. If the event does not occur, the recording fails. So a script cannot tell
// a story that the code does not follow.
//
// Scripts about raft (raftscripts.go) draw on the cluster's recording of messages and logs (events.go). Scripts about the store
// (storescripts.go) take a frame of its state after each request (frames.go). Scripts about the database file (filescripts.go) add its pages
// (storage.go), or the requests that wait (queue.go). The page is in server/api/console/page/scenes.
//
// # Chance
//
// Raft chooses its election timeouts at random, and a script does not interfere with that. If another member wins than the story needs, the
// attempt is discarded, and the script starts again on a new cluster. Only the times differ between two recordings of a scene.
//
// # Simplifications
//
// Members run without pre-vote and automatic defragmentation, and their messages take 20 ms. In the scenes about raft,
// the client's messages are drawn from the moments at which the member received the request and applied its entry. In
// the scene about defragmentation, Upkeep with --like=etcd stands for etcd, and both copies are slowed down. The pages
// of a file are those of Upkeep, which reuses a page two commits after it was replaced; etcd often does so earlier.
//
// # Tests
//
// TestScenesAreCurrent in cmd/upkeep/learn checks that the clusters behave as the stories say, and that docs/scenes has the current words and
// program. `go test ./tests/e2e/interop/console -run Scenes` plays new and stored recordings in Chromium, frame by frame, and checks that no sentence
// appears before the picture shows it; `-steps DIR` saves a screenshot of each step. A new sentence needs a rule in testdata/scenes.js of that
// package, which says what the picture must show.
package scenes
