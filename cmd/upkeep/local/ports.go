package local

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

const (
	// These ports are below those that the kernel uses for outgoing connections, and above those that package ports reserves for tests.
	firstPort, endOfPorts = 27_000, 32_000
	// blockSize is the number of ports in a block. A cluster does not use the last one.
	blockSize = portStep * (maxMembers + 1)
)

// withFreePorts calls start with random base ports until a call succeeds, which means that all ports of the cluster are free.
//
// Clusters that start at the same time could find the same ports free. So each one first claims a block, by listening on its last port. The
// caller calls release when the cluster has ended, because a stopped member needs its ports again. If no block is left, any free ports will do.
func withFreePorts(start func(basePort int) ([]spec, error)) (specs []spec, release func(), err error) {
	for _, block := range rand.Perm((endOfPorts - firstPort) / blockSize) {
		base := firstPort + block*blockSize
		claim, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(base+blockSize-1))
		if err != nil {
			continue
		}
		if specs, err = start(base); err == nil {
			return specs, func() { claim.Close() }, nil
		}
		claim.Close()
	}
	for range 100 {
		if specs, err = start(firstPort + rand.IntN(endOfPorts-firstPort-blockSize)); err == nil {
			return specs, func() {}, nil
		}
	}
	return nil, func() {}, fmt.Errorf("no ports are free: %w", err)
}
