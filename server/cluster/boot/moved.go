package boot

import (
	"context"
	"net"
	"net/url"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/hostnames"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// listedTimeout limits the attempt to connect to an address in the member list. It applies only if --initial-cluster has another URL for
// the same member, which is tried next.
const listedTimeout = time.Second

// redirectMoved makes Dial try the URLs in --initial-cluster if a member does not answer at its address in the member list. This is
// necessary if all members have moved to new addresses: they must reach each other before a majority can update the list.
func (b *Boot) redirectMoved() error {
	c, err := b.knownMembers()
	if err != nil {
		return err
	}
	listed := map[string]uint64{} // member IDs by address
	for _, m := range c.Members() {
		for _, text := range m.PeerURLs {
			if u, err := url.Parse(text); err == nil {
				listed[addressOf(u)] = m.ID
			}
		}
	}
	moved := map[string][]*url.URL{} // maps an address in the member list to the URLs that --initial-cluster has for the same member
	for _, m := range c.Members() {
		for _, flag := range b.Config.InitialCluster {
			if m.ID == b.id || flag.Name != m.Name {
				continue
			}
			for _, text := range flag.PeerURLs {
				u, err := url.Parse(text)
				if err != nil || listed[addressOf(u)] != 0 {
					continue
				}
				for address, id := range listed {
					if id == m.ID {
						moved[address] = append(moved[address], u)
					}
				}
			}
		}
	}
	if len(moved) == 0 {
		return nil
	}
	b.Logger.Info("--initial-cluster has other peer URLs than the member list, which are used for members that do not answer",
		zap.Int("addresses", len(moved)))
	b.Dial = redirect(b.Dial, moved)
	return nil
}

// knownMembers returns the members in the open database.
func (b *Boot) knownMembers() (*membership.Cluster, error) {
	view := b.backend.View()
	defer view.Close()
	c := membership.New(b.clusterID, 0)
	if err := c.Load(view.ScanBucket); err != nil {
		return nil, b.dir.Unusable(err)
	}
	return c, nil
}

// addressOf returns the address of a URL in the form that Options.Dial expects.
func addressOf(u *url.URL) string {
	network, address := identity.Address(u)
	if network == "unix" {
		return "unix:" + address
	}
	return address
}

func redirect(dial hostnames.DialFunc, moved map[string][]*url.URL) hostnames.DialFunc {
	return func(ctx context.Context, address string) (net.Conn, error) {
		others := moved[address]
		if len(others) == 0 {
			return dial(ctx, address)
		}
		short, cancel := context.WithTimeout(ctx, listedTimeout)
		defer cancel()
		conn, err := dial(short, address)
		if err == nil {
			return conn, nil
		}
		for _, u := range others {
			if conn, otherErr := dial(ctx, addressOf(u)); otherErr == nil {
				return &transport.Redirected{Conn: conn, URL: u}, nil
			}
		}
		return nil, err
	}
}
