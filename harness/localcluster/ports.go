package localcluster

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

const (
	// These ports are below those that the kernel uses for outgoing connections, and above those that package ports
	// reserves for tests.
	firstPort, endOfPorts = 27_000, 32_000
	// blockSize is the number of ports in a block. A cluster does not use the last one.
	blockSize = portStep * (MaxMembers + 1)
)

// ChoosePorts sets a random base port at which all ports of the cluster are free.
//
// Clusters that start at the same time could find the same ports free. So each one first claims a block, by listening
// on its last port. The caller calls release when the cluster has ended, because a stopped member needs its ports
// again. If no block is left, any free ports will do.
func (p *Plan) ChoosePorts() (release func(), err error) {
	try := func(base int) error {
		p.BasePort = base
		return p.CheckPorts()
	}
	for _, block := range rand.Perm((endOfPorts - firstPort) / blockSize) {
		base := firstPort + block*blockSize
		claim, err := tcpport.Listen("tcp", "127.0.0.1:"+strconv.Itoa(base+blockSize-1))
		if err != nil {
			continue
		}
		if err = try(base); err == nil {
			return func() { claim.Close() }, nil
		}
		claim.Close()
	}
	for range 100 {
		if err = try(firstPort + rand.IntN(endOfPorts-firstPort-blockSize)); err == nil {
			return func() {}, nil
		}
	}
	return func() {}, fmt.Errorf("no ports are free: %w", err)
}

// CheckPorts returns an error for the first port of the processes that is in use. Usually, another cluster has all.
func (p Plan) CheckPorts() error {
	for _, s := range p.Specs() {
		if err := s.checkPorts(s.publicAddress(), s.servedAddress(), s.PeerAddress(), s.linkedAddress()); err != nil {
			return err
		}
	}
	return nil
}

func (s Spec) checkPorts(addresses ...string) error {
	for _, address := range slices.Compact(addresses) {
		l, err := s.listen(address)
		if err != nil {
			return err
		}
		l.Close()
	}
	return nil
}

func (s Spec) listen(address string) (net.Listener, error) {
	l, err := tcpport.ListenAlone("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("member %s: %w; choose other ports with --base-port", s.Name,
			tcpport.Explain(err, address))
	}
	return l, nil
}

// Listen opens the client port of a member, for the engine.
func (p Plan) Listen(number int) (net.Listener, error) {
	s := p.Spec(number)
	if p.BasePort == 0 {
		s.clientPort = 0
	}
	l, err := s.listen(s.publicAddress())
	if err != nil {
		return nil, err
	}
	return Dialable(l), nil
}

// Dialable returns a TCP listener like l whose address is never that of all interfaces.
func Dialable(l net.Listener) net.Listener {
	if l.Addr().(*net.TCPAddr).IP.IsUnspecified() {
		return everywhere{l}
	}
	return l
}

// everywhere is a listener on all interfaces that names an address which clients can dial.
type everywhere struct{ net.Listener }

func (l everywhere) Addr() net.Addr {
	return &net.TCPAddr{IP: net.ParseIP(loopback), Port: l.Listener.Addr().(*net.TCPAddr).Port}
}
