package localcluster

import (
	"cmp"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/upkeep-kv/upkeep/harness/fleet"
)

const (
	// MaxMembers is the highest number of a process.
	MaxMembers = 9
	// DefaultPort is the usual client port of the first member.
	DefaultPort = 2379

	portStep = 10
	loopback = "127.0.0.1"
)

// Plan describes the members of a cluster. Its JSON contains what a later run needs to be the same cluster. Copies of a
// plan share its slices and maps, so these are replaced instead of changed.
type Plan struct {
	// Members is the highest number of a member. The last Added ones have not founded the cluster.
	Members int `json:"members"`
	Added   int `json:"added,omitempty"`
	// Removed contains the numbers of the members that have left the cluster.
	Removed []int `json:"removed,omitempty"`
	// BasePort is the client port of the first member. For virtual members, 0 selects free ports.
	BasePort int  `json:"basePort"`
	TLS      bool `json:"tls,omitempty"`
	// Host is the IP address on which the members listen for clients; "" means loopback.
	Host string `json:"host,omitempty"`
	Like string `json:"like,omitempty"` // config.LikeEtcd or ""
	// Programs maps the number of a member to the etcd that it runs.
	Programs map[int]string `json:"programs,omitempty"`
	// Flags are passed to every member.
	Flags []string `json:"flags,omitempty"`

	// Dir is the directory for the data and the certificates.
	Dir     string `json:"-"`
	Virtual bool   `json:"-"`
	// Relayed puts the engine in front of the client ports of processes, so that all clients can suffer faults.
	Relayed bool `json:"-"`
	// Manual is set if only commands may change the members. With --join, a cluster would solve some labs by itself.
	Manual bool `json:"-"`
}

// Spec contains the name, the directory and the addresses of one member.
type Spec struct {
	Number        int // starts at 1, as typed in commands
	Name, DataDir string

	scheme, host string
	clientPort   int
	relayed      bool
}

// Spec describes the member with the given number.
func (p Plan) Spec(number int) Spec {
	s := Spec{
		Number: number, Name: nameOf(number), DataDir: filepath.Join(p.Dir, nameOf(number)), scheme: "http://",
		host: cmp.Or(p.Host, loopback), clientPort: p.BasePort + portStep*(number-1), relayed: p.Relayed && !p.Virtual,
	}
	if p.TLS {
		s.scheme = "https://"
	}
	return s
}

// Specs describes the members that have not been removed.
func (p Plan) Specs() (specs []Spec) {
	for number := 1; number <= p.Members; number++ {
		if !slices.Contains(p.Removed, number) {
			specs = append(specs, p.Spec(number))
		}
	}
	return specs
}

// Places describes the same members to the engine.
func (p Plan) Places() (places []fleet.Place) {
	for _, s := range p.Specs() {
		places = append(places, s.place())
	}
	return places
}

func (s Spec) place() fleet.Place {
	client := s.scheme + reachable(s.servedAddress())
	return fleet.Place{Number: s.Number, PeerURL: s.PeerURL(), DataDir: s.DataDir, ClientURL: client}
}

// LastPort returns the highest port that the members use.
func (p Plan) LastPort() int {
	s := p.Spec(p.Members)
	if s.relayed {
		return s.clientPort + 3
	}
	return s.clientPort + 2
}

func nameOf(number int) string { return "m" + strconv.Itoa(number) }

// ClientAddress returns the address at which clients on this machine reach the member.
func (s Spec) ClientAddress() string { return reachable(s.publicAddress()) }

// PeerAddress returns the address that the other members dial. A link of package links listens on it.
func (s Spec) PeerAddress() string { return s.at(loopback, 1) }

// ClientURL and PeerURL return the same addresses as URLs.
func (s Spec) ClientURL() string { return s.scheme + s.ClientAddress() }
func (s Spec) PeerURL() string   { return s.scheme + s.PeerAddress() }

func (s Spec) publicAddress() string { return s.at(s.host, 0) }

// linkedAddress and servedAddress return the addresses on which the process itself listens for peers and for clients.
func (s Spec) linkedAddress() string { return s.at(loopback, 2) }
func (s Spec) servedAddress() string {
	if s.relayed {
		return s.at(loopback, 3)
	}
	return s.publicAddress()
}

func (s Spec) at(host string, offset int) string {
	return net.JoinHostPort(host, strconv.Itoa(s.clientPort+offset))
}

// reachable replaces the host of an address with loopback if it stands for all interfaces.
func reachable(address string) string {
	if host, port, _ := net.SplitHostPort(address); net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort(loopback, port)
	}
	return address
}
