package local

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"time"
)

const (
	// These ports are below those that the kernel uses for outgoing connections, and above those that package ports reserves for tests.
	firstPort, endOfPorts = 27_000, 32_000
	// blockSize is the number of ports in a block. A cluster does not use the last one.
	blockSize = portStep * (maxMembers + 1)
	// claimTime is long enough for a cluster to open its ports.
	claimTime = time.Minute
)

// withFreePorts calls start with random base ports until a call succeeds, which means that all ports of the cluster are free.
//
// Clusters that start at the same time could find the same ports free. So each one first claims a block, by listening on its last port for a
// while. If no block is left, any free ports will do.
func withFreePorts(start func(basePort int) ([]spec, error)) (specs []spec, err error) {
	for _, block := range rand.Perm((endOfPorts - firstPort) / blockSize) {
		base := firstPort + block*blockSize
		claim, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(base+blockSize-1))
		if err != nil {
			continue
		}
		if specs, err = start(base); err == nil {
			time.AfterFunc(claimTime, func() { claim.Close() })
			return specs, nil
		}
		claim.Close()
	}
	for range 100 {
		if specs, err = start(firstPort + rand.IntN(endOfPorts-firstPort-blockSize)); err == nil {
			return specs, nil
		}
	}
	return nil, fmt.Errorf("no ports are free: %w", err)
}
