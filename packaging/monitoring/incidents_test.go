package monitoring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/internal/stall"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

func incidents(t *testing.T) []incident {
	alone := func(options ...cluster.Option) []cluster.Option { return append(options, cluster.Members(1)) }
	backups := func(dir string) cluster.Option { return cluster.Upkeep(func(u *config.Upkeep) { u.BackupTo = dir }) }
	extensive := cluster.Configure(func(c *config.Config) { c.ExtensiveMetrics = true })
	readOnly := cluster.Clients(server.Clients{OpenBackups: func(location string) (backup.Store, error) {
		s, err := backup.OpenStore(location)
		return unwritable{s}, err
	}})
	nextWeek := cluster.Upkeep(func(u *config.Upkeep) { u.Window = "Wed 01:00-02:00 UTC" })
	lost := t.TempDir()
	return []incident{
		{
			name: "healthy", play: maintain,
			options: with(backups(t.TempDir()), cluster.Retention(5*time.Minute), extensive),
		},
		{
			name: "lost members", play: loseMembers, options: with(cluster.Joined()),
			fires: []string{"MemberUnreachable", "TooFewVoters", "NoLeader", "MemberNotScraped"},
		},
		{name: "power failure", play: losePower, fires: []string{"ClusterNotScraped", "NoLeader"}},
		{name: "restless leaders", play: moveLeaders, fires: []string{"FrequentLeaderChanges"}},
		{name: "slow and cut off", play: slowMembers, fires: []string{"SlowLogSync", "SlowCommit", "MemberLags"}},
		{name: "hanging disk", play: hangDisk, fires: []string{"LogStalled"}},
		{name: "nearly full disk", play: fillDisk, fires: []string{"DiskNearlyFull"}},
		{name: "hanging commit", play: hangCommit, fires: []string{"CommitStalled"}},
		{name: "old certificate", play: useOldCertificate, options: alone(), fires: []string{"CertificateExpires"}},
		{name: "damage", play: damage, fires: []string{"Damage", "MaintenanceFails"}},
		{name: "members differ", play: raiseCorrupt, fires: []string{"Corrupt"}},
		{name: "crash in a task", play: crashInTask, fires: []string{"MaintenanceFails"}},
		{name: "forced member", play: force, fires: []string{"TwoClusters"}},
		{
			name: "growing data", play: fillQuota, options: alone(cluster.Quota(8 << 20)),
			fires: []string{"DatabaseFillsUp", "QuotaNearlyUsed", "NoSpace"},
		},
		{name: "no room", play: lackRoom, options: alone(makesRoom()...), fires: []string{"WritesWaitForRoom"}},
		{
			name: "unwritable repository", options: alone(backups(t.TempDir()), readOnly),
			play:  func(_ *testing.T, c *cluster.Cluster) { write(c, 15*time.Minute, 10) },
			fires: []string{"BackupFails", "BackupOld"},
		},
		{
			name: "lost repository", options: alone(backups(lost)), fires: []string{"BackupFails", "RestoreBlocked"},
			play: func(t *testing.T, c *cluster.Cluster) {
				write(c, 2*time.Minute, 10)
				if err := os.RemoveAll(lost); err != nil {
					t.Fatal(err)
				}
				write(c, 17*time.Minute, 10)
			},
		},
		{
			name: "forgotten pause", play: pause, interval: 4,
			options: alone(cluster.Heartbeat(5 * time.Second)), fires: []string{"MaintenancePaused"},
		},
		{
			name: "distant window", play: idleForADay, interval: 4, fires: []string{"MaintenanceWaits"},
			options: alone(cluster.Heartbeat(5*time.Second), cluster.DefragRule("file > 0"), nextWeek),
		},
		{
			name: "slow copy", play: outrunDefrag, fires: []string{"MaintenanceDebtGrows"},
			options: alone(cluster.Quota(16<<20), cluster.Limits(server.Limits{PieceTime: 20 * time.Minute})),
		},
		{
			name: "clients that do not read", play: hangingClients,
			options: alone(cluster.Limits(server.Limits{MemoryBytes: 2 << 20, WatchQueue: 2})),
			fires:   []string{"WatchersStalled", "AnswersTooLarge", "ReadsWait", "ClientsDisconnected"},
		},
		{
			name: "large writes", play: largeWrites, fires: []string{"WritesWait"},
			options: alone(cluster.Limits(server.Limits{MemoryBytes: 2 << 20})),
		},
		{
			name: "many connections", play: connect, fires: []string{"ConnectionsNearLimit", "ConnectionsRefused"},
			options: alone(cluster.Limits(server.Limits{Descriptors: 60})),
		},
	}
}

type unwritable struct{ backup.Store }

func (unwritable) Put(context.Context, string, int64, func(io.Writer) error) error {
	return errors.New("access is denied")
}

// write overwrites a key every 20 seconds.
func write(c *cluster.Cluster, duration time.Duration, bytes int) {
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(20 * time.Second) {
		c.Put("k", strings.Repeat("v", bytes))
	}
}

// maintain does each kind of routine maintenance, while a client writes.
func maintain(t *testing.T, c *cluster.Cluster) {
	for range 4 {
		write(c, 2*time.Minute, 1000)
		_, err := c.Client().Grant(t.Context(), 30)
		check(t, err)
		for _, m := range c.Members() {
			m.Defrag()
		}
	}
	c.Leader().Snapshot(filepath.Join(t.TempDir(), "db"))
	for _, kind := range []schedulepb.Kind{schedulepb.Kind_DEFRAG, schedulepb.Kind_BACKUP, schedulepb.Kind_CHECK} {
		c.RunMaintenance(&upkeeppb.RunRequest{Kind: kind})
		write(c, time.Minute, 1000)
	}
	c.MoveLeader(c.Follower())
	write(c, 10*time.Minute, 1000)
}

func loseMembers(_ *testing.T, c *cluster.Cluster) {
	leader := c.Leader()
	c.Follower().Kill()
	time.Sleep(17 * time.Minute)
	leader.Kill()
	time.Sleep(2 * time.Minute)
}

// losePower stops all members, of which only one returns.
func losePower(_ *testing.T, c *cluster.Cluster) {
	for _, m := range c.Members() {
		m.Kill()
	}
	time.Sleep(3*time.Minute + 30*time.Second)
	c.Member(0).Launch()
	time.Sleep(2 * time.Minute)
}

func useOldCertificate(t *testing.T, c *cluster.Cluster) {
	pair := certs.NewAuthority(t, "ca").Issue(t, certs.Spec{NotAfter: time.Now().Add(time.Hour)})
	c.Leader().Reconfigure(func(cfg *config.Config) {
		cfg.PeerTLS.CertFile, cfg.PeerTLS.KeyFile = pair.CertFile, pair.KeyFile
	})
}

func moveLeaders(_ *testing.T, c *cluster.Cluster) {
	for range 6 {
		time.Sleep(time.Minute)
		c.MoveLeader(c.Follower())
	}
}

func slowMembers(t *testing.T, c *cluster.Cluster) {
	leader := c.Leader()
	leader.SlowDisk(600 * time.Millisecond)
	c.Partition(c.Follower())
	for range 30 {
		_, err := leader.Client().Put(t.Context(), "k", "v")
		check(t, err)
		time.Sleep(30 * time.Second)
	}
	leader.SlowDisk(0)
	c.Heal()
}

func hangDisk(t *testing.T, c *cluster.Cluster) {
	m := c.Follower()
	m.SlowDisk(4 * time.Minute)
	_, err := c.Leader().Client().Put(t.Context(), "k", "v")
	check(t, err)
	time.Sleep(time.Minute)
	m.SlowDisk(0)
	time.Sleep(4 * time.Minute)
}

func fillDisk(_ *testing.T, c *cluster.Cluster) {
	m := c.Follower()
	m.LeaveOnDisk(5 << 20)
	time.Sleep(3 * time.Minute) // longer than the alert waits
	m.EmptyDisk()
}

func hangCommit(_ *testing.T, c *cluster.Cluster) {
	c.Follower().Stall(stall.Commit, 3*time.Minute)
	c.Put("k", "v")
	time.Sleep(3 * time.Minute)
}

func damage(t *testing.T, c *cluster.Cluster) {
	c.Put("k", "precious"+strings.Repeat(".", 3000)) // bbolt may keep a smaller bucket in memory
	c.WaitApplied()
	c.Follower().DamageValue("precious")
	_, err := c.Leader().UpkeepClient().Run(t.Context(), &upkeeppb.RunRequest{Kind: schedulepb.Kind_CHECK})
	check(t, err)
	time.Sleep(time.Minute)
}

func raiseCorrupt(_ *testing.T, c *cluster.Cluster) {
	c.Follower().RaiseAlarm(etcdserverpb.AlarmType_CORRUPT)
	time.Sleep(time.Minute)
}

// crashInTask kills a member in its defragmentation. The leader abandons the task.
func crashInTask(t *testing.T, c *cluster.Cluster) {
	m := c.Follower()
	m.SlowDisk(time.Second)
	_, err := c.Leader().UpkeepClient().Run(t.Context(), &upkeeppb.RunRequest{
		Kind: schedulepb.Kind_DEFRAG, Members: []uint64{m.Status().Header.MemberId},
	})
	check(t, err)
	c.WaitFor(5*time.Minute, "the defragmentation", func() bool {
		return c.Leader().OpenTask().GetKind() == schedulepb.Kind_DEFRAG
	})
	m.Kill()
	time.Sleep(5 * time.Minute)
}

func force(_ *testing.T, c *cluster.Cluster) {
	old := split(c, c.Member(0))
	time.Sleep(4 * time.Minute)
	retire(c, old...)
}

func lackRoom(t *testing.T, c *cluster.Cluster) {
	end := waitForRoom(t, c, c.Leader())
	time.Sleep(4 * time.Minute)
	end()
}

func fillQuota(t *testing.T, c *cluster.Cluster) {
	for i := 0; ; i++ {
		if _, err := c.Client().Put(t.Context(), fmt.Sprint(i), strings.Repeat("v", 100_000)); err != nil {
			break
		}
		time.Sleep(30 * time.Second)
	}
	time.Sleep(10 * time.Minute)
}

func pause(t *testing.T, c *cluster.Cluster) {
	_, err := c.Leader().UpkeepClient().Pause(t.Context(), &upkeeppb.PauseRequest{})
	check(t, err)
	idleForADay(t, c)
}

func idleForADay(*testing.T, *cluster.Cluster) { time.Sleep(24*time.Hour + 20*time.Minute) }

// outrunDefrag writes during a defragmentation whose pieces take very long.
func outrunDefrag(t *testing.T, c *cluster.Cluster) {
	write(c, time.Minute, 500_000)
	ctx, cancel := context.WithCancel(t.Context())
	var call sync.WaitGroup
	defer call.Wait()
	defer cancel()
	maintenance := pb.NewMaintenanceClient(c.Leader().Client().ActiveConnection())
	call.Go(func() { _, _ = maintenance.Defragment(ctx, &pb.DefragmentRequest{}) }) // is cancelled
	write(c, 15*time.Minute, 200_000)
	c.Leader().Kill() // the final comparison of the hashes would be as slow as the copy
}

// hangingClients opens a watch and sends ranges, and reads none of the responses.
func hangingClients(t *testing.T, c *cluster.Cluster) {
	m := c.Leader()
	send := func(method string, request any) {
		cfg := c.ClientConfig()
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithInitialWindowSize(64<<10))
		client, err := clientv3.New(cfg)
		check(t, err)
		t.Cleanup(func() { client.Close() })
		stream, err := client.ActiveConnection().NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true,
			ClientStreams: strings.HasSuffix(method, "Watch")}, method)
		check(t, err)
		check(t, stream.SendMsg(request))
	}
	all := &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	send("/etcdserverpb.Watch/Watch",
		&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}})
	for i := range 60 {
		time.Sleep(time.Second)
		c.Put(fmt.Sprintf("k%02d", i), strings.Repeat("v", 50_000))
	}
	time.Sleep(11 * time.Minute)
	if _, err := m.Client().Get(t.Context(), "k", clientv3.WithPrefix()); err == nil {
		t.Error("a response that is larger than the memory was sent")
	}
	for range 140 {
		send("/etcdserverpb.KV/Range", &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("k20")})
		time.Sleep(3 * time.Second)
	}
}

func largeWrites(t *testing.T, c *cluster.Cluster) {
	m := c.Leader()
	m.SlowDisk(5 * time.Second)
	defer m.SlowDisk(0)
	ctx, cancel := context.WithTimeout(t.Context(), 7*time.Minute)
	defer cancel()
	client := m.Client()
	var writers sync.WaitGroup
	for range 10 {
		writers.Go(func() {
			for routine.Sleep(ctx, 100*time.Millisecond) == nil {
				_, _ = client.Put(ctx, "k", strings.Repeat("v", 150_000)) // may time out
			}
		})
	}
	writers.Wait()
}

// connect uses most of the 30 connections for a while, and then tries more than fit. Clients on the same
// machine may exceed the limit by 16.
func connect(t *testing.T, c *cluster.Cluster) {
	m := c.Leader()
	for i := range 50 {
		if i == 26 {
			time.Sleep(6 * time.Minute)
		}
		client := m.NewClient()
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, _ = client.Get(ctx, "k") // fails above the limit
		cancel()
	}
}
