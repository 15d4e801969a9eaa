// Package netns gives the processes of a test network interfaces and addresses of their own, with the network namespaces of Linux. They have no
// connection to the outside, so tests that run at the same time can use the same addresses.
package netns
