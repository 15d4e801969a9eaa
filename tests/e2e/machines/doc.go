// Package machines tests how machines that are started with `upkeep --join` form a cluster and look after it: each machine is a real
// process with its own network interface, address, host name and disk.
package machines
