package scenes

import (
	"fmt"
	"slices"

	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// storage is the index and the database file of m1.
type storage struct {
	Index []indexed `json:"index"`
	Metas [2]meta   `json:"metas"`
	// Levels is the tree from the list of buckets down to the leaves of the bucket "key".
	Levels [][]node `json:"levels"`
	// Runs contains all pages except the meta pages and the free ones.
	Runs     []run `json:"runs"`
	Pages    int64 `json:"pages"`
	PageSize int64 `json:"pageSize"`
	// Focus is the part that the story talks about: "index", "tree", "meta" or "".
	Focus string `json:"focus,omitempty"`

	pending int64 // the number of pages that bbolt cannot reuse yet
}

type indexed struct {
	Key       string  `json:"key"`
	Revisions []int64 `json:"revisions"`
}

type meta struct {
	Commit int64 `json:"commit"`
	Root   int64 `json:"root"`
}

// node is a page of the tree. A leaf has the revisions from First to Last.
type node struct {
	Page  int64 `json:"page"`
	First int64 `json:"first,omitempty"`
	Last  int64 `json:"last,omitempty"`
}

// run is a page and its overflow pages.
type run struct {
	Page  int64    `json:"page"`
	Count int64    `json:"count"`
	State runState `json:"state"`
}

type runState string

const (
	inUse    runState = "used"
	written  runState = "written"  // by the latest commit
	replaced runState = "replaced" // by the latest commit
	kept     runState = "kept"     // for a reader of an older state
)

func (r run) isCurrent() bool { return r.State == inUse || r.State == written }

// commit returns the number of the latest commit.
func (s *storage) commit() int64 { return max(s.Metas[0].Commit, s.Metas[1].Commit) }

// current returns the runs of the latest commit.
func (s *storage) current() []run {
	return slices.DeleteFunc(slices.Clone(s.Runs), func(r run) bool { return !r.isCurrent() })
}

// count returns the number of pages in the given states.
func (s *storage) count(states ...runState) (pages int64) {
	for _, r := range s.Runs {
		if slices.Contains(states, r.State) {
			pages += r.Count
		}
	}
	return pages
}

// covers reports whether a page belongs to one of the runs.
func covers(runs []run, page int64) bool {
	return slices.ContainsFunc(runs, func(r run) bool { return r.Page <= page && page < r.Page+r.Count })
}

func (t *attempt) inspect() inspectpb.InspectClient { return inspectpb.NewInspectClient(t.conns[0]) }

func (t *attempt) page(id int64) *inspectpb.PageResponse {
	page, err := t.inspect().Page(t.ctx, &inspectpb.PageRequest{Page: id})
	t.check(err)
	return page
}

// readStorage reads the index and all pages of m1.
func (t *attempt) readStorage() *storage {
	const mostCells = 16384 // more than the file has pages, so each cell is one page
	f, err := t.inspect().File(t.ctx, &inspectpb.FileRequest{Cells: mostCells})
	t.check(err)
	s := &storage{Pages: f.Pages, PageSize: int64(f.PageSize), pending: f.Pending}
	var keyRoot int64 // 0 while the bucket has no pages of its own
	for id, cell := range f.Cells {
		if cell.Branch+cell.Leaf > 0 {
			page := t.page(int64(id))
			s.Runs = append(s.Runs, run{page.Page, 1 + page.Overflow, inUse})
			if page.Bucket == "key" {
				keyRoot = page.Path[0]
			}
		}
	}
	for id := range s.Metas {
		facts := t.page(int64(id)).Elements
		_, err := fmt.Sscanf(facts[0].Text, "written by transaction %d", &s.Metas[id].Commit)
		t.check(err)
		s.Metas[id].Root = facts[1].Child
	}
	s.Levels = [][]node{{{Page: s.Metas[s.commit()%2].Root}}}
	for pages := []int64{keyRoot}; keyRoot != 0 && len(pages) > 0; {
		var level []node
		level, pages = t.readLevel(pages)
		s.Levels = append(s.Levels, level)
	}
	history, err := t.inspect().History(t.ctx, &inspectpb.HistoryRequest{Key: allKeys, RangeEnd: allKeys, ValueLimit: -1})
	t.check(err)
	for _, key := range history.Keys {
		entry := indexed{Key: string(key.Key)}
		for _, c := range key.Changes {
			entry.Revisions = append(entry.Revisions, c.Revision)
		}
		s.Index = append(s.Index, entry)
	}
	return s
}

// readLevel reads pages of the bucket "key", and returns them together with the numbers of their children.
func (t *attempt) readLevel(pages []int64) (level []node, children []int64) {
	for _, id := range pages {
		page, n := t.page(id), node{Page: id}
		if page.Kind == "leaf" {
			n.First, n.Last = t.revisionOf(page.Elements[0]), t.revisionOf(page.Elements[len(page.Elements)-1])
		} else {
			for _, e := range page.Elements {
				children = append(children, e.Child)
			}
		}
		level = append(level, n)
	}
	return level, children
}

func (t *attempt) revisionOf(e *inspectpb.Element) (revision int64) {
	_, err := fmt.Sscanf(e.Text, "revision %d", &revision)
	t.check(err)
	return revision
}

// commit lets m1 commit its batch, and returns the file afterwards. Its runs show how it differs from the file before, and which pages only
// a reader of the given runs needs.
func (t *attempt) commit(before *storage, reading []run) *storage {
	t.do("advance 200ms")
	s := t.readStorage()
	t.expect(s.commit() == before.commit()+1, "commit %d has followed commit %d", s.commit(), before.commit())
	old, current := before.current(), s.current()
	for i, r := range current {
		if !covers(old, r.Page) {
			s.Runs[i].State = written
		}
	}
	for _, r := range reading {
		if !slices.Contains(current, run{r.Page, r.Count, inUse}) {
			t.expect(!covers(current, r.Page), "page %d was reused although a reader needs it", r.Page)
			s.Runs = append(s.Runs, run{r.Page, r.Count, kept})
		}
	}
	for _, r := range old {
		if !covers(s.Runs, r.Page) {
			s.Runs = append(s.Runs, run{r.Page, r.Count, replaced})
		}
	}
	t.expect(s.pending >= s.count(replaced, kept), "only %d pages are pending", s.pending)
	return s
}

// showStorage adds a frame with the index and the file, and moves the story to it.
func (t *attempt) showStorage(s *storage, focus string) {
	focused := *s
	focused.Focus = focus
	t.shown.Storage = &focused
	t.addFrame()
}
