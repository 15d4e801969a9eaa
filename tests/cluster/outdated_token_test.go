package cluster_test

import (
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/internal/stall"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The restore takes the revision of the users back, and the new password raises it to that of the token again.
func TestTokenEndsWithItsPasswordAfterARestore(t *testing.T) {
	withEachToken(t, "restore", func(t *testing.T, a *administered) {
		m, file := a.member, filepath.Join(t.TempDir(), "snapshot")
		saved, err := a.root.Snapshot(ctx)
		must(t, err)
		a.do(snapshot.Save(ctx, snapshot.FromReader(saved), file, snapshot.SaveOptions{}))
		must(t, saved.Close())
		a.addRoot("bob")
		login, err := a.root.Authenticate(ctx, "ann", "old")
		must(t, err)
		asAnn := metadata.AppendToOutgoingContext(t.Context(), "token", login.Token)
		m.Stop()
		m.Wipe()
		a.do(snapshot.Restore(ctx, snapshot.RestoreOptions{
			SnapshotPath: file, Name: m.Name, DataDir: m.DataDir(), InitialAdvertisePeerURLs: []string{m.PeerURL()},
			InitialCluster: config.FormatInitialCluster(cluster.Founders(1)),
		}))
		m.Restart()
		for i := range 3 {
			a.do(a.root.UserChangePassword(ctx, "ann", "new"))
			if _, err := pb.NewKVClient(a.conn).Range(asAnn, &pb.RangeRequest{Key: []byte("e/1")}); err == nil {
				t.Errorf("the token works after %d new passwords", i+1)
			}
		}
	})
}

// The new password is in the log, but the member has not applied it when the old token arrives.
func TestMemberThatLagsLetsNoOldTokenGrantAccess(t *testing.T) {
	withEachToken(t, "lag", func(t *testing.T, a *administered) {
		changed := make(chan error)
		a.member.Stall(stall.Applier, 2*time.Second)
		go func() {
			_, err := pb.NewAuthClient(a.conn).UserChangePassword(a.asAnn,
				&pb.AuthUserChangePasswordRequest{Name: "ann", Password: "new"})
			changed <- err
		}()
		time.Sleep(time.Second)
		added := make(chan error)
		go func() {
			_, err := pb.NewClusterClient(a.conn).MemberAdd(a.asAnn,
				&pb.MemberAddRequest{PeerURLs: []string{"http://m9:2380"}, IsLearner: true})
			added <- err
		}()
		if _, err := pb.NewAuthClient(a.conn).UserAdd(a.asAnn, &pb.AuthUserAddRequest{Name: "eve"}); err == nil {
			t.Error("the old token has added a user")
		}
		if <-added == nil {
			t.Error("the old token has added a member")
		}
		must(t, <-changed)
	})
}
