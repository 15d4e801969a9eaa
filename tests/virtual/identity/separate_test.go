package identity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// restoreEachAlone stops all members, and gives each the data of a cluster of one. They keep their flags.
func restoreEachAlone(t *testing.T, c *cluster.Cluster) {
	file := save(t, c, "saved")
	kill(c.Members()...)
	for _, m := range c.Members() {
		restoreAs(t, m, file, []config.InitialMember{{Name: m.Name, PeerURLs: []string{m.PeerURL()}}})
	}
}

// putOnce sends one put, which the client does not repeat.
func putOnce(t *testing.T, m *cluster.Member) error {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err := pb.NewKVClient(m.Client().ActiveConnection()).Put(ctx, &pb.PutRequest{Key: []byte("k")})
	return err
}

func TestSeparateClustersOfOne(t *testing.T) {
	bothKinds(t, func(t *testing.T, c *cluster.Cluster) {
		restoreEachAlone(t, c)
		first, second := c.Member(0), c.Member(1)
		first.Run()
		first.AwaitReady()
		succeed(t, putOnce(t, first))

		second.Run()
		second.AwaitReady()
		if putOnce(t, second) == nil {
			t.Error("the second member has accepted a write right after its start")
		}
		time.Sleep(5 * time.Second)
		expectRival(t, "its data is that of a cluster of one", first, second)
		for _, m := range []*cluster.Member{first, second} {
			if putOnce(t, m) == nil || !strings.Contains(page(t, c, m, "/health"), `"false"`) {
				t.Errorf("%s accepts writes, or is healthy", m.Name)
			}
			rescued, err := m.Client().Snapshot(t.Context())
			succeed(t, err)
			_, err = io.Copy(io.Discard, rescued)
			succeed(t, errors.Join(err, rescued.Close()))
		}

		second.Stop()
		time.Sleep(5 * time.Second)
		succeed(t, putOnce(t, first))
		first.Stop()
	})
}

// The way out needs the status and a snapshot, and with authentication, both need a login.
func TestSeparateClusterAcceptsLogins(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		restoreEachAlone(t, c)
		first, second := c.Member(0), c.Member(1)
		first.Run()
		first.AwaitReady()
		client := first.Client()
		_, _ = client.UserAdd(t.Context(), "root", "secret") // AuthEnable fails without these
		_, _ = client.UserGrantRole(t.Context(), "root", "root")
		_, err := client.AuthEnable(t.Context())
		succeed(t, err)
		second.Run()
		time.Sleep(10 * time.Second)

		login, err := client.Authenticate(t.Context(), "root", "secret")
		succeed(t, err)
		root := metadata.AppendToOutgoingContext(t.Context(), "token", login.Token)
		status, err := client.Status(root, first.ClientURL())
		succeed(t, err)
		if !strings.Contains(fmt.Sprint(status.Errors), "its data is that of a cluster of one") {
			t.Errorf("the status has the errors %q", status.Errors)
		}
		rescued, err := client.Snapshot(root)
		succeed(t, err)
		_, err = io.Copy(io.Discard, rescued)
		succeed(t, errors.Join(err, rescued.Close()))
		if _, err := client.Put(root, "k", ""); err == nil {
			t.Error("the member has accepted a write")
		}
		kill(first, second)
	})
}

// A machine with another name has got an address that the flags of a lone member still list.
func TestUnrelatedMachineStopsNoLoneMember(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := cluster.Start(t)
		restoreEachAlone(t, c)
		lone, unrelated := c.Member(0), c.Member(1)
		unrelated.Reconfigure(func(cfg *config.Config) { cfg.Name, cfg.InitialCluster = "unrelated", nil })
		unrelated.Run()
		lone.Run()
		time.Sleep(15 * time.Second)
		succeed(t, putOnce(t, lone))
		succeed(t, putOnce(t, unrelated))
		kill(lone, unrelated)
	})
}

// Members with data need no --initial-advertise-peer-urls. A report must not name the default of this flag.
func TestRivalWithoutAdvertisedURL(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.ErrorLevel)
		c := cluster.Start(t, cluster.Logger(zap.New(core)))
		files := []string{save(t, c, "first"), save(t, c, "second")}
		kill(c.Members()...)
		for i, m := range c.Members() {
			restore(t, m, files[i/2])
			m.Reconfigure(func(cfg *config.Config) { cfg.AdvertisePeerURLs = config.Default().AdvertisePeerURLs })
			m.Run()
			time.Sleep(10 * time.Second)
		}
		reports := fmt.Sprint(logs.FilterMessage("there are two clusters").All())
		if !strings.Contains(reports, "another snapshot") || strings.Contains(reports, config.DefaultListenPeerURL) {
			t.Errorf("the reports are %s", reports)
		}
		kill(c.Members()...)
	})
}
