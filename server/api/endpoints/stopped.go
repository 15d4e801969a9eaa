package endpoints

import (
	"errors"
	"net"
	"sync"

	"github.com/upkeep-kv/upkeep/server/api/httpapi"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
)

// WhileStopped calls the function do for a member that is not running. do can open the ports for peers. They are closed when it returns.
// While they are open, --listen-metrics-urls tell probes that the process is alive, so that it is not killed for waiting.
func WhileStopped(o boot.Options, open func(network, address string) (net.Listener, error), do func(boot.Options, boot.Listen) error) error {
	own := new(*o.Config)
	own.ListenClientURLs, own.ListenClientHTTPURLs = nil, nil // no clients are served meanwhile
	var certificates Certificates
	var ports Listeners
	defer ports.Close()
	probes := newHTTPServer(httpapi.WaitingHandler(), own)
	var serving sync.WaitGroup
	defer func() { probes.Close(); serving.Wait() }()
	o.Config, o.Secure = own, certificates.SecurePeer
	return do(o, func() ([]net.Listener, error) {
		err := errors.Join(certificates.Open(own, o.Logger), ports.Open(own, open), certificates.SelfSign(own, o.Logger))
		if err != nil {
			return nil, err
		}
		ports.Secure(certificates, o.Logger)
		for _, p := range ports.MetricsHTTP {
			serving.Go(func() { _ = probes.Serve(p) }) // it returns an error when it is closed
		}
		var forPeers []net.Listener
		for _, p := range ports.PeerGRPC {
			forPeers = append(forPeers, p)
		}
		return forPeers, nil
	})
}
