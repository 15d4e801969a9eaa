package backend

import (
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/schema"
)

// manyPages returns a store that has a tree of height three, overflow pages, and free pages between them.
func manyPages(t *testing.T) *Backend {
	b := open(t, Config{NoSync: true, BatchInterval: never}) // the timer would move the ends of the batches, and thus the pages
	for i := 2; i < 40000; i++ {
		put(b, i, strings.Repeat("x", os.Getpagesize()/20))
	}
	for i := range 20 {
		put(b, 40000+i, strings.Repeat("large", os.Getpagesize()))
	}
	for i := range uint64(500) {
		e := b.Begin()
		e.Put(schema.Lease, schema.Uint64(i), []byte("lease"))
		e.Commit(50000+i, 1)
	}
	flush(t, b)
	var ops []Op
	for i := 3000; i < 6000; i++ {
		ops = append(ops, Op{Bucket: schema.Key, Key: revKey(i), Delete: true})
	}
	background(t, b, ops)
	for i := range 2 { // the pages that a commit frees are pending until the next commit
		put(b, 60000+i, "xxxxx")
		flush(t, b)
	}
	return b
}

// TestCensus compares the result with bbolt's own statistics, and checks that it does not depend on
// the number of chunks.
func TestCensus(t *testing.T) {
	b := manyPages(t)
	defer closeAndCheck(t, b)
	c, err := b.Census(t.Context(), 100)
	must(t, err)
	if c.Pages*int64(c.PageSize) != b.Sizes().File || c.Meta+c.Branch+c.Leaf+c.Overflow+c.Free+c.Pending != c.Pages || c.Free < 100 {
		t.Errorf("unexpected counts: %+v", c)
	}
	shared, err := b.pin()
	must(t, err)
	defer shared.unref()
	at := 0
	must(t, shared.tx.ForEach(func(name []byte, bucket *bolt.Bucket) error {
		s, got := bucket.Stats(), c.Buckets[at]
		want := BucketCensus{
			Name: string(name), Keys: int64(s.KeyN), Branch: int64(s.BranchPageN), Leaf: int64(s.LeafPageN),
			Overflow:   int64(s.BranchOverflowN + s.LeafOverflowN),
			AllocBytes: int64(s.BranchAlloc + s.LeafAlloc), UsedBytes: int64(s.BranchInuse + s.LeafInuse), Fill: got.Fill,
		}
		if got != want {
			t.Errorf("got %+v, bbolt counts %+v", got, want)
		}
		at++
		return nil
	}))
	key := c.Buckets[schema.Key]
	if key.Branch < 3 || key.Overflow < 4 || key.Fill < 0.7 || key.Fill > 1 {
		t.Errorf("unexpected counts for the bucket key: %+v", key)
	}
	for _, budget := range []int{1, 7, 100} {
		chunks := boltfile.NewCounter(100)
		for whole := false; !whole; {
			whole, err = chunks.Chunk(shared.tx, shared.file, budget)
			must(t, err)
		}
		if other := chunks.Census(c.Free); !reflect.DeepEqual(other, c) {
			t.Errorf("in chunks of %d pages: %+v, want %+v", budget, other, c)
		}
	}
}

// TestCellsAddUpToTheCensus checks that the counts of all cells add up to those of the whole file.
func TestCellsAddUpToTheCensus(t *testing.T) {
	b := manyPages(t)
	defer closeAndCheck(t, b)
	for _, cells := range []int{1, 7, 1000, 1 << 20} {
		c, err := b.Census(t.Context(), cells)
		must(t, err)
		if int64(len(c.Cells)) != (c.Pages+c.CellPages-1)/c.CellPages || len(c.Cells) > cells {
			t.Fatalf("%d cells of %d pages for %d pages", len(c.Cells), c.CellPages, c.Pages)
		}
		var sum CellCensus
		for i, cell := range c.Cells {
			if n := cell.Meta + cell.Branch + cell.Leaf + cell.Overflow + cell.Free; n != c.CellPages && i < len(c.Cells)-1 {
				t.Fatalf("cell %d has %d pages: %+v", i, n, cell)
			}
			if cell.UsedBytes > (cell.Branch+cell.Leaf+cell.Overflow)*int64(c.PageSize) {
				t.Errorf("cell %d uses more bytes than its pages have: %+v", i, cell)
			}
			sum.Meta += cell.Meta
			sum.Branch += cell.Branch
			sum.Leaf += cell.Leaf
			sum.Overflow += cell.Overflow
			sum.Free += cell.Free
			sum.UsedBytes += cell.UsedBytes
		}
		used := int64(0)
		for _, bucket := range c.Buckets {
			used += bucket.UsedBytes
		}
		root := sum.UsedBytes - used // bytes in the tree that contains the names of the buckets
		want := CellCensus{Meta: c.Meta, Branch: c.Branch, Leaf: c.Leaf, Overflow: c.Overflow, Free: c.Free + c.Pending, UsedBytes: sum.UsedBytes}
		if sum != want || root <= 0 || root > int64(c.PageSize) {
			t.Errorf("the cells add up to %+v, want %+v; the root has %d bytes", sum, want, root)
		}
		if middle := c.Cells[len(c.Cells)/2]; middle.Bucket != int(schema.Key) && middle.Leaf > 0 {
			t.Errorf("the middle cell does not belong to the bucket key: %+v", middle)
		}
	}
}

// TestPage reads many pages of a file and compares the kind and the bucket of each with the census.
func TestPage(t *testing.T) {
	b := manyPages(t)
	defer closeAndCheck(t, b)
	c, err := b.Census(t.Context(), 1<<20)
	must(t, err)
	ids := rand.Perm(int(c.Pages))[:min(int(c.Pages), 400)]
	for i, cell := range c.Cells { // add the few pages that are neither leaves nor free
		if cell.Leaf+cell.Free == 0 {
			ids = append(ids, i)
		}
	}
	for _, id := range ids {
		p, err := b.Page(t.Context(), uint64(id), 0, 1<<20)
		must(t, err)
		cell := c.Cells[id]
		kind := map[string]int64{PageMeta: cell.Meta, PageBranch: cell.Branch, PageLeaf: cell.Leaf, PageOverflow: cell.Overflow, PageFree: cell.Free}
		bucket := ""
		if cell.Bucket >= 0 {
			bucket = c.Buckets[cell.Bucket].Name
		}
		if kind[p.Kind] != 1 || p.Bucket != bucket {
			t.Fatalf("page %d is a %s page of bucket %q, but the census has %+v", id, p.Kind, p.Bucket, cell)
		}
		if inTree := p.Kind == PageBranch || p.Kind == PageLeaf; inTree && (p.Path[len(p.Path)-1] != p.ID || len(p.Elements) != p.Count) {
			t.Fatalf("unexpected path or number of elements: %+v", p)
		}
		for _, e := range p.Elements {
			if p.Bucket == "key" && (e.KeyBytes != schema.RevisionBytes || string(e.Key[8]) != "_") {
				t.Fatalf("page %d has an element whose key is not a revision: %+v", id, e)
			}
			if p.Bucket == "key" && p.Kind == PageLeaf && string(e.Value[:5]) != "xxxxx" && string(e.Value[:5]) != "large" {
				t.Fatalf("page %d has an unexpected value: %+v", id, e)
			}
		}
	}
	if _, err := b.Page(t.Context(), uint64(c.Pages), 0, 10); err == nil {
		t.Error("Page returned a page beyond the end of the file")
	}
	some := slices.IndexFunc(c.Cells, func(cell CellCensus) bool { return cell.Leaf == 1 && cell.Bucket == int(schema.Key) })
	all, err := b.Page(t.Context(), uint64(some), 0, 1000)
	must(t, err)
	part, err := b.Page(t.Context(), uint64(some), 2, 3)
	must(t, err)
	if fmt.Sprint(part.Elements) != fmt.Sprint(all.Elements[2:5]) || part.Count != all.Count {
		t.Errorf("elements 2 to 4 of page %d: %v", some, part.Elements)
	}
}
