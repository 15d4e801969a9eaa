package clientpath

import (
	"strings"
	"testing"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestHandoverDropsOneWrite(t *testing.T) {
	for name, want := range map[string]string{"m1": "proposal dropped", "m2": "timed out"} {
		virtual.Test(t, func(t *testing.T) {
			var h Handover
			before := h.drop(&pb.PutRequest{}, name)
			h.From.Store(&Port{name: "m1"})
			go h.Linger(t.Context(), 0)
			time.Sleep(handoverTime / 2)
			read, write := h.drop(&pb.RangeRequest{}, name), h.drop(&pb.PutRequest{}, name)
			if write == nil || !strings.Contains(write.Error(), want) {
				t.Errorf("the write on %s got %v, want %q", name, write, want)
			}
			if next := h.drop(&pb.PutRequest{}, name); before != nil || read != nil || next != nil {
				t.Errorf("the other requests got %v, %v and %v", before, read, next)
			}
			time.Sleep(handoverTime)
		})
	}
}
