// Package tcpport opens TCP ports that can be opened again as soon as they are closed, and explains why a port cannot
// be opened.
//
// A new process has a copy of each socket of its parent until it has loaded its own program. If the parent closes an
// ordinary listener meanwhile, the copy keeps the port in use. On Linux, a shutdown ends the listening for all copies.
// Other systems get an ordinary listener.
//
// [Explain] names the process that uses a port, as in "port 2379 is in use by process 4711 (etcd --name m1)".
package tcpport
