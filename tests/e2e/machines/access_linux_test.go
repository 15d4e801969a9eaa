package machines

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// exposure says what a port does with the calls from another machine.
type exposure int

const (
	closed  exposure = iota // it listens only on loopback
	guarded                 // it checks their address
	chosen                  // its operator has opened it: it admits no new member, and is guarded with users
)

// TestNobodyGetsIn runs a cluster in each of the usual ways, and calls all its methods and routes: from another
// machine, and as a web page in a browser on its own machine.
func TestNobodyGetsIn(t *testing.T) {
	t.Parallel()
	for name, way := range map[string]struct {
		flags         func(*machine) []string
		then          []string // a command of upkeepctl
		clients, peer exposure
	}{
		"bare":    {flags: given()},
		"local":   {flags: given("local", "--members=1")},
		"join":    {flags: given("--join=m1"), clients: guarded, peer: guarded},
		"package": {flags: packageFlags},
		"image":   {flags: imageFlags, clients: guarded},
		"chart":   {flags: chartFlags, clients: guarded, peer: guarded},
		"policy": {
			flags: given("--name=m1", "--listen-peer-urls=http://0.0.0.0:2380", "--initial-cluster=m1=http://m1:2380",
				"--initial-advertise-peer-urls=http://m1:2380"),
			then: []string{"maintenance", "policy", "set", "--voters=3"}, peer: chosen,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNetwork(t)
			m1, other := n.machine("m1", subnet+"1"), n.machine("other", subnet+"66")
			m1.Setenv("ETCD_BCRYPT_COST", "4")
			m1.start(way.flags(m1)...)
			wait.ForSuccess(t, "m1 takes a write", func() error {
				_, err := m1.try("put", secretKey, secretValue)
				return err
			})
			if way.then != nil {
				m1.ctl(way.then...)
			}
			methods := m1.methods()
			peerPort := regexp.MustCompile(`://[^,]*(:\d+),`).FindStringSubmatch(m1.ctl("member", "list"))[1]
			if way.peer != closed {
				other.start("--join=m1")
			}
			for _, hasUsers := range []bool{false, true} {
				if hasUsers {
					m1.ctl("user", "add", "root:password")
					m1.ctl("user", "grant-role", "root", "root")
					m1.ctl("auth", "enable")
				}
				m1.pagesAreRefused("127.0.0.1:2379", "127.0.0.1"+peerPort)
				switch clients := subnet + "1:2379"; {
				case way.clients == closed:
					other.cannotConnect(clients)
				case hasUsers:
					other.needsPassword(clients, methods)
				default:
					other.isRefusedAsClient(clients, methods)
				}
				switch peers := subnet + "1" + peerPort; way.peer {
				case closed:
					other.cannotConnect(peers)
					continue
				case guarded:
					other.isRefusedAsPeer(peers, methods)
					other.isRefusedAsEtcd(peers)
				case chosen:
					if hasUsers {
						other.isRefusedAsPeer(peers, methods)
						other.isRefusedAsEtcd(peers)
					}
				}
				other.says("to admit it, run `upkeepctl member add new --learner --peer-urls http://10.0.0.66:2380`")
			}
			if list := m1.ctl("--user=root:password", "member", "list"); strings.Count(list, "\n") != 1 {
				t.Errorf("the cluster has the members\n%s", list)
			}
		})
	}
}

func given(flags ...string) func(*machine) []string { return func(*machine) []string { return flags } }

// shipped returns a file from the folder packaging, with its data directory on the disk of the machine.
func (m *machine) shipped(name string) string {
	text, err := os.ReadFile(filepath.Join(proc.Root(m.network.t), "packaging", name))
	must(m.network.t, err)
	return strings.ReplaceAll(string(text), "/var/lib/upkeep", m.disk)
}

func packageFlags(m *machine) []string {
	settings := m.shipped("service/upkeep.yaml")
	must(m.network.t, os.WriteFile(filepath.Join(m.etc, "upkeep.yaml"), []byte(settings), 0o600))
	return []string{"--config-file=/etc/upkeep.yaml"}
}

func imageFlags(m *machine) (flags []string) {
	_, command, _ := strings.Cut(m.shipped("image/Containerfile"), "\nCMD ")
	must(m.network.t, json.Unmarshal([]byte(strings.Replace(command, "=/data", "="+m.disk, 1)), &flags))
	return flags
}

// chartFlags returns the arguments of the chart's pods, and sets their variables. Without Kubernetes, the Service
// lists the machines instead of the StatefulSet.
func chartFlags(m *machine) (flags []string) {
	manifest := strings.NewReplacer("$(POD_NAME)", "upkeep-0", "$(POD_NAMESPACE)", "shop").
		Replace(m.shipped("kubernetes/upkeep.yaml"))
	for _, found := range regexp.MustCompile(`(?m)^ +- (--.*)$`).FindAllStringSubmatch(manifest, -1) {
		if !strings.HasPrefix(found[1], "--join-statefulset") {
			flags = append(flags, found[1])
		}
	}
	variables := regexp.MustCompile(`name: ((?:ETCD|UPKEEP)_\w+)\s+value: "(.*)"`)
	for _, found := range variables.FindAllStringSubmatch(manifest, -1) {
		m.Setenv(found[1], found[2])
	}
	for _, host := range []string{"upkeep-headless", "upkeep-0.upkeep-headless"} {
		m.network.name(host+".shop.svc.cluster.local", subnet+"1")
	}
	return append(flags, "--founders=1")
}

// A member that waits for the database of another one takes none from a stranger.
func TestRebuildIsGuarded(t *testing.T) {
	n, m1, m2, m3 := running(t)
	n.write().Stop()
	methods := m1.methods()
	for _, m := range []*machine{m1, m2, m3} {
		m.Kill()
	}
	m3.wantsRebuild()
	m3.start(join()...)
	m3.says("cannot take the database of another member yet")
	n.machine("other", subnet+"66").isRefusedAsPeer(subnet+"3:2380", methods)
	m3.Kill()
	m1.start(join()...)
	m2.start(join()...)
	m1.serves()
	m3.start(join()...)
	m3.says("received another member's database")
	m3.serves()
}

// wantsRebuild makes a stopped member take the database of another one at its next start.
func (m *machine) wantsRebuild() {
	dir := boot.NewDir(&config.Config{DataDir: filepath.Join(m.disk, "default.etcd")})
	must(m.network.t, dir.WriteNote(vfs.OS{}, boot.Note{Reason: "the test asks for it"}))
}

func (m *machine) cannotConnect(address string) {
	m.network.t.Helper()
	if conn, err := m.space.Dial(m.network.t.Context(), address); err == nil {
		conn.Close()
		m.network.t.Errorf("%s connects to %s", m.Name, address)
	}
}

// gets checks the results of all methods that the server at an address has, except for those whose names contain
// an element of open.
func (m *machine) gets(address string, methods, open []string, isRefusal func(*status.Status) bool) {
	m.network.t.Helper()
	refused := 0
	for method, err := range m.callAll(address, methods) {
		isOpen := slices.ContainsFunc(open, func(part string) bool { return strings.Contains(method, part) })
		switch result := status.Convert(err); {
		case isOpen || result.Code() == codes.Unimplemented:
		case isRefusal(result):
			refused++
		default:
			m.network.t.Errorf("%s at %s: %v", method, address, err)
		}
	}
	if refused == 0 {
		m.network.t.Errorf("%s has refused no method", address)
	}
}

const clientRefusal = "enable authentication on a member, or admit everybody with "

func (m *machine) isRefusedAsClient(address string, methods []string) {
	t := m.network.t
	t.Helper()
	m.gets(address, methods, []string{"/grpc.health."}, func(s *status.Status) bool {
		return s.Code() == codes.FailedPrecondition && strings.Contains(s.Message(), clientRefusal)
	})
	forged := "Grpc-Metadata-Grpcgateway-Client: 127.0.0.1:1"
	for _, r := range append(routes(t), route{http.MethodGet, "/debug/vars"}) {
		if code, body := m.send(address, r, forged); !strings.Contains(body, clientRefusal) {
			t.Errorf("%v: %d %s", r, code, body)
		}
	}
	if answer := m.overWebsocket(address); !strings.Contains(answer, clientRefusal) {
		t.Errorf("a websocket gets %s", answer)
	}
	for _, path := range []string{"/health", "/livez", "/readyz", "/version", "/metrics"} {
		if code, body := m.send(address, route{http.MethodGet, path}); code != http.StatusOK {
			t.Errorf("%s: %d %s", path, code, body)
		}
	}
}

func (m *machine) needsPassword(address string, methods []string) {
	t := m.network.t
	t.Helper()
	// Watch and LeaseKeepAlive check the user of each request. An empty transaction returns only the revision.
	open := []string{"/grpc.", "/Txn", "/AuthStatus", "/Watch", "/LeaseKeepAlive"}
	m.gets(address, methods, open, func(s *status.Status) bool { return s.Code() != codes.OK })
	for _, r := range routes(t) {
		if r.path == "/v3/watch" { // it never ends; the websocket has the same handler
			continue
		}
		if code, body := m.send(address, r); revealsSecret(body) {
			t.Errorf("%v: %d %s", r, code, body)
		}
	}
	if answer := m.overWebsocket(address); !strings.Contains(answer, "user name is empty") {
		t.Errorf("a websocket gets %s", answer)
	}
	if got := m.ctl("--endpoints", address, "--user=root:password", "get", secretKey); !revealsSecret(got) {
		t.Errorf("with the password, a client gets %q", got)
	}
}

const peerRefusal = "nor the address of a member"

func (m *machine) isRefusedAsPeer(address string, methods []string) {
	m.network.t.Helper()
	m.gets(address, methods, []string{".Joining/Ask", ".Peer/Members", ".Dialback/"}, func(s *status.Status) bool {
		return s.Code() == codes.Unavailable && strings.Contains(s.Message(), peerRefusal)
	})
}

// ofEtcd are requests of etcd's members. The last one shows that the check precedes the choice of a route.
var ofEtcd = []route{{"GET", "/members"}, {"GET", "/raft/stream/message/1"}, {"POST", "/raft"}, {"GET", "/any"}}

func (m *machine) isRefusedAsEtcd(address string) {
	m.network.t.Helper()
	for _, r := range ofEtcd {
		if code, body := m.send(address, r); !strings.Contains(body, peerRefusal) {
			m.network.t.Errorf("%v: %d %s", r, code, body)
		}
	}
}

// pagesAreRefused sends what a browser on this machine sends for the pages of other sites.
func (m *machine) pagesAreRefused(clients, peers string) {
	t := m.network.t
	t.Helper()
	const rebound = "Host: news.example:2379" // the owner of the name has made it lead to this machine
	for _, headers := range [][]string{
		{"Origin: https://news.example", "Sec-Fetch-Site: cross-site"},
		{"Origin: http://news.example"},
		{"Origin: null"},
		{"Origin: http://news.example:2379", rebound},
	} {
		upgrade := append([]string{"Connection: Upgrade", "Upgrade: websocket", "User-Agent: Mozilla/5.0"}, headers...)
		for _, r := range routes(t) {
			if code, _ := m.send(clients, route{http.MethodGet, r.path}, upgrade...); code != http.StatusForbidden {
				t.Errorf("a websocket at %s with %q: %d", r.path, headers, code)
			}
			if code, _ := m.send(clients, r, headers...); r.method != http.MethodGet && code != http.StatusForbidden {
				t.Errorf("%v with %q: %d", r, headers, code)
			}
		}
	}
	for _, r := range routes(t) { // a GET from the same origin has no Origin header
		path := fmt.Sprintf("%s?key=%s", r.path, encoded(secretKey))
		if code, body := m.send(clients, route{http.MethodGet, path}, rebound); revealsSecret(body) {
			t.Errorf("GET %s: %d %s", path, code, body)
		}
	}
	for _, r := range ofEtcd {
		if code, _ := m.send(peers, r, rebound, "Accept-Language: "); code != http.StatusForbidden {
			t.Errorf("%v at the peer port: %d", r, code)
		}
	}
}
