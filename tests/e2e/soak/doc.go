// Package soak keeps a cluster of three real processes under load, for as long as the test may run. Meanwhile it
// watches the resources of each member that must not grow over time: memory, disk space, files, goroutines and file
// descriptors.
//
// The amount of stored data stays constant. The load overwrites the same keys and compacts the history, leases expire,
// and watchers and clients come and go. Members are defragmented, send snapshots and transfer their leadership. Two
// conditions must hold:
//
//   - During the load, no resource grows beyond the limits of tests/support/soak, which compares the first and the last
//     quarter of the samples after the warm-up.
//   - After the load, goroutines and descriptors return to the numbers of an idle member.
//
// The first condition finds slow leaks, but only in long runs. The second finds within seconds whether members keep
// resources of clients that have disconnected.
package soak
