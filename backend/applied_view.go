package backend

import (
	"slices"

	"github.com/upkeep-kv/upkeep/backend/schema"
)

// AppliedView is a View that also has the changes to the small buckets that are not committed yet. So it shows these
// buckets as of one command in the log, however each member divides the log into commits.
type AppliedView struct {
	*View
	pending [][]Op // oldest first
}

// AppliedView returns a view with all that the apply goroutine has written so far. Only this goroutine may call it. It
// does not wait for a commit.
func (b *Backend) AppliedView() *AppliedView {
	p := b.pipeline
	p.mu.Lock()
	defer p.mu.Unlock()
	v := &AppliedView{View: b.View()}
	if p.mu.frozen != nil {
		v.pending = append(v.pending, p.mu.frozen.ops)
	}
	v.pending = append(v.pending, p.mu.open.ops)
	return v
}

// Each calls fn for each pair in a bucket other than Key, in no particular order.
func (v *AppliedView) Each(bucket schema.Bucket, fn func(k, v []byte)) error {
	changed := lastOps(slices.DeleteFunc(slices.Concat(v.pending...), func(o Op) bool { return o.Bucket != bucket }))
	for _, o := range changed {
		if !o.Delete {
			fn(o.Key, o.Value)
		}
	}
	return v.ScanBucket(bucket, nil, nil, func(k, v []byte) error {
		if _, found := slices.BinarySearchFunc(changed, Op{Bucket: bucket, Key: k}, compareOps); !found {
			fn(k, v)
		}
		return nil
	})
}
