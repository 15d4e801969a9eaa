// Package console serves a web page that shows the internal state of a cluster: the history of its keys, the pages of the database file,
// the log, raft, watchers, leases and maintenance.
//
//	mux.Handle("/console/", http.StripPrefix("/console", console.Page(console.Settings{Version: "1.2.3"})))
//
// The page consists of the files in page/, which are served unchanged. They are ES modules that use Preact and htm from page/vendor, and
// draw with SVG. The page gets all its data from the JSON API on the client port, at the same origin. It starts with page/main.js, and
// page/views has one file for each view. page/chart draws the files over time, from the records of
// server/api/observers.
//
// All views follow two rules. An answer belongs to its question: page/answer.js discards it when an input changes, and
// the buttons of page/action.js are disabled until it has come. A view that shows only a part says so, in the words of
// page/excerpt.js.
//
// The view Replication consists of the modules in page/replication: recording.js and state.js compute
// the logs at any time of a recording, and picture.js draws them. They also run in the pages that the view saves.
//
// page/scenes is the program of the pages that `upkeep learn --scenes` records. [Standalone] assembles them.
//
// The server of the page determines what the page can access. A member serves the page only for itself.
// harness/control serves it for all members of a cluster on this machine, and also allows it to control their
// processes.
package console
