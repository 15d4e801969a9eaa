package history

import (
	"slices"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestNews(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var told []string
		news := &News{Tell: func(r Report) { told = append(told, r.Text) }}
		members := Members{Timeline: &Timeline{News: news}}
		logs := func(line string, names ...string) {
			for _, name := range names {
				members.Printed(name, line)
			}
		}
		logs(`{"msg":"raft.node: a1 elected leader a1 at term 2"}`, "m1")
		news.Lose("m1") // a pause that the others do not notice
		news.Regain("m1")
		news.Lose("m3")
		time.Sleep(time.Minute)
		news.Lose("m1")
		time.Sleep(1200 * time.Millisecond)
		logs(`{"msg":"raft.node: b2 elected leader b2 at term 3"}`, "m2")
		logs(`{"msg":"raft.node: c3 elected leader b2 at term 3"}`, "m3")
		logs(`{"msg":"raft.node: a1 changed leader from a1 to b2 at term 3"}`, "m1")
		logs(`{"msg":"alarm raised","alarm":"NOSPACE","member-name":"m3"}`, "m1", "m2", "m3")
		logs(`{"msg":"finished scheduled compaction","compact-revision":7,"number-of-keys-compacted":1}`, "m3", "m2")
		logs(`{"msg":"`+waitingMessage+`","kind":"DEFRAG","reason":"m1 does not answer"}`, "m2", "m2")
		logs(`{"msg":"finished defragmenting directory","size-bytes-before":4096,"size-bytes-after":2048}`, "m3")
		logs(`{"msg":"maintenance task ended","kind":"DEFRAG","result":"DONE"}`, "m3")
		logs(`{"msg":"maintenance task ended","kind":"CHECK","result":"FAILED","message":"m1 differs"}`, "m3")
		logs(`{"msg":"alarm disarmed","alarm":"NOSPACE","member-name":"m3"}`, "m1", "m2", "m3")
		logs(`{"msg":"raft.node: b2 lost leader b2 at term 3"}`, "m2")
		want := []string{
			"m1 leads now (term 2).",
			"m2 leads now (term 3, after 1.2 s).",
			"The alarm NOSPACE of m3 is raised. Puts fail until the cluster is compacted, defragmented and disarmed.",
			"The compaction at revision 7 has deleted 1 old change.",
			"Defragmentation waits until all members are healthy: m1 does not answer.",
			"m3 was defragmented, from 4.0 KiB to 2.0 KiB.",
			"m3 has ended the task check: failed; m1 differs.",
			"The alarm NOSPACE of m3 is cleared.",
			"m2 no longer leads.",
		}
		if !slices.Equal(told, want) {
			t.Errorf("the reports are\n%q, want\n%q", told, want)
		}
	})
}
