// Package playground is the program that runs in a browser tab: a virtual cluster, the API of the console, the labs, and a terminal with
// upkeepctl. docs/course.md describes it for users.
//
//	page (site/page) ── messages ── worker ── requests ── tab (WebAssembly) ── [Tab] ── engine ── members
//
// Package site builds the static files. The page talks to [Tab] only by HTTP requests, which never reach a network:
//
//	POST /start      starts the cluster; the body says what to start, such as "lab/3"
//	POST /check      checks the uploaded snapshot, instead of starting a cluster
//	POST /commands   returns the commands in a text from a guide
//	POST /terminal   runs a script in the shell, and streams its output
//	POST /input      passes typed lines to a running script
//	POST /complete   returns the words that can end the command line in the body
//	POST /freeze     ends the recording at this moment
//	GET  /last-get   returns the last get that was typed in the terminal
//
// All other paths are those of package control.
//
// # Replay
//
// WebAssembly has one thread, and Go never preempts a goroutine there. So a run depends only on what the program gets from its host: requests,
// clocks, random numbers and files. The worker simulates the last three (machine.js, disk.js). Its clock advances only by the steps in the
// address of the page, and its random numbers follow from the seed. The same steps therefore lead to the same memory, byte for byte.
//
// The views of the console send several requests per second, at times that depend on the browser. Each of them would change the order of all
// later goroutines. So the worker saves the whole program before it answers them, and restores it before the next
// step (session.js).
package playground
