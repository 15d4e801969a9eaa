// Package year simulates the life of machines that were started with --join, in virtual time.
//
// Three machines found a cluster, and two more join it. While a client writes, the test plays episodes in a random order: machines crash and
// return, lose their disks, get other addresses, leave, and are replaced. Clones and a second cluster appear on the same network, and the flags for
// forcing a new cluster are forgotten. docs/members.md describes what happens in each episode. In half of them,
// another machine crashes at a random moment. Nobody repairs the cluster, except where the manual says so.
//
// The test checks the following:
//
//   - No acknowledged write is lost.
//   - Writes stop only for an election, or while a majority of the voters is down.
//   - After each episode, all machines are members of one cluster, and the wanted number of voters runs.
//
// There is one episode a day, and the clocks of the machines jump over the quiet rest of the day. By default, each seed plays every episode once.
// `go test ./tests/virtual/long/year -days 365` lets one cluster live for a whole year. `UPKEEP_TEST_SEED=7 go test ./tests/virtual/long/year` repeats the episodes of one seed.
package year
