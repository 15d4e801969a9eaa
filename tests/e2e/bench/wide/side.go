package wide

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"google.golang.org/grpc"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/v3electionpb"
	"github.com/upkeep-kv/upkeep/proto/v3lockpb"
)

// side is the cluster of one program in one setting, with its clients.
type side struct {
	Program
	*Cluster
	*data
	place                                 places
	roleCount, leaseCount, keysOfBigLease int

	dir      string
	tls      *tls.Config // nil without TLS
	ctlFlags []string
	conns    []*grpc.ClientConn // to each member
	members  []api              // on conns
	web      *http.Client
	tokens   map[string]string // by user; empty without authentication

	// serial counts the trials and the fresh names. It has the same values on both sides.
	serial int
	used   map[string]bool // see Result.Used
	// changed is the result of recentChanges, during the trials of one job.
	changed revisions
	// saved is the result of snapshotFile, once it was called.
	saved string
	// listeners are the ports from newPeerURL.
	listeners []net.Listener
}

// api has all methods that both programs serve.
type api struct {
	pb.KVClient
	pb.WatchClient
	pb.LeaseClient
	pb.ClusterClient
	pb.MaintenanceClient
	pb.AuthClient
	v3lockpb.LockClient
	v3electionpb.ElectionClient
}

func newAPI(c grpc.ClientConnInterface) api {
	return api{
		pb.NewKVClient(c), pb.NewWatchClient(c), pb.NewLeaseClient(c), pb.NewClusterClient(c),
		pb.NewMaintenanceClient(c), pb.NewAuthClient(c), v3lockpb.NewLockClient(c), v3electionpb.NewElectionClient(c),
	}
}

// openSide starts a cluster, and fills it.
func openSide(ctx context.Context, c Config, p Program, in setting, d *data) (_ *side, err error) {
	s := &side{
		Program: p, data: d, place: in.place, roleCount: in.roles(c.Keys),
		tokens: map[string]string{}, used: map[string]bool{},
	}
	s.leaseCount, s.keysOfBigLease = in.leases(c.Keys)
	if s.dir, err = os.MkdirTemp(c.Dir, "wide"); err != nil {
		return nil, err
	}
	scheme := "http"
	var flags []string
	if in.place == secure {
		cert, err := newCertificate(s.dir)
		if err != nil {
			return nil, err
		}
		scheme = "https"
		flags = cert.serverFlags()
		s.tls = cert.client
		s.ctlFlags = cert.ctlFlags()
	}
	if s.Cluster, err = p.Start(in.members(), scheme, flags); err != nil {
		return nil, err
	}
	s.web = &http.Client{Transport: &http.Transport{TLSClientConfig: s.tls.Clone(), DisableCompression: true}}
	err = s.try(ctx, viaGRPC, func(t *trial) {
		for _, endpoint := range s.Endpoints {
			s.conns = append(s.conns, must(s.dial(endpoint)))
			s.members = append(s.members, newAPI(s.conns[len(s.conns)-1]))
		}
		for _, member := range s.members {
			t.until(func() bool {
				_, err := member.Range(t.ctx, &pb.RangeRequest{Key: []byte(stored)})
				return err == nil
			})
		}
		t.load()
	})
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *side) close() {
	for _, conn := range s.conns {
		conn.Close()
	}
	s.web.CloseIdleConnections()
	s.Stop()
	for _, l := range s.listeners {
		l.Close()
	}
	os.RemoveAll(s.dir)
}

// batch executes trials of a job, and returns their mean cost.
func (s *side) batch(ctx context.Context, j job, trials int) (cost, error) {
	var sum cost
	for range trials {
		err := s.try(ctx, j.way, func(t *trial) {
			j.run(t)
			one := t.clock.read()
			sum.took += one.took
			sum.cpu += one.cpu
			sum.client += one.client
		})
		if err != nil {
			return cost{}, fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	n := time.Duration(trials)
	return cost{sum.took / n, sum.cpu / n, sum.client / n}, nil
}

// trialTimeout only ends a trial that hangs.
const trialTimeout = 5 * time.Minute

// try executes one trial. Its streams and processes end with it.
func (s *side) try(ctx context.Context, w way, run func(*trial)) error {
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	s.serial++
	t := &trial{side: s, ctx: ctx, way: w, user: root, clock: stopwatch{servers: s.CPU}}
	t.plain = newAPI(plainLink{t})
	t.timed = newAPI(timedLink{t: t})
	if w == viaHTTP {
		t.timed = newAPI(httpLink{t})
	}
	return catch(func() { run(t) })
}
