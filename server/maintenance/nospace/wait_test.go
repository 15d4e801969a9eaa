package nospace

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/quota"
	"github.com/upkeep-kv/upkeep/quota/room"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// MakesRoom may wait for a sample of the file, so the time of a write can run out during that call. The size of the
// file must still decide whether the write is admitted.
func TestTimeRunsOutWhileMaintenanceIsAsked(t *testing.T) {
	const quotaBytes = 1 << 20
	for name, test := range map[string]struct {
		fileBytes int64
		want      error
	}{
		"within the overdraft": {quotaBytes, nil},
		"beyond the overdraft": {room.Overdraft(quotaBytes), raftnode.ErrTooManyRequests},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				limit := quota.Limit{MaxBytes: quotaBytes, Size: func() int64 { return test.fileBytes }}
				g := NewGuard(limit, nil, zap.NewNop())
				db, err := backend.Open(backend.Config{Path: filepath.Join(t.TempDir(), "db"), NoSync: true})
				if err != nil {
					t.Fatal(err)
				}
				defer db.Close()
				g.Backend, g.Log.Alarms = db, new(quota.Alarms)
				g.WaitsFor = func() string { return "a defragmentation" }
				g.MakesRoom = func(ctx context.Context, _ int64) bool {
					<-ctx.Done()
					return true
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}
				promised, err := g.awaitRoom(ctx, put, quota.Cost(put))
				if !errors.Is(err, test.want) || promised != (test.want == nil) {
					t.Errorf("awaitRoom returned %t and %v, want the error %v", promised, err, test.want)
				}
			})
		})
	}
}
