package room

import (
	"fmt"
	"math"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/reserve"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

const mib = 1 << 20

// member returns a member with a quota of 100 MiB. The arguments are in MiB.
func member(file int64, packed Sizes) Member {
	for i := range packed {
		packed[i] *= mib
	}
	return Member{Quota: 100 * mib, File: file * mib, Packed: packed, DiskFree: reserve.Unknown}
}

func (v Verdict) summary() string {
	text := fmt.Sprintf("%s, %s to %d", []string{"ample", "near", "full"}[v.State],
		[]string{"defragment", "compact", "shorten", "drop history", "delete keys"}[v.Step], v.Size/mib)
	for _, flag := range []struct {
		set  bool
		text string
	}{
		{v.Fits, "fits"}, {v.Crowded, "crowded"}, {v.Copy.Grows, "copy grows"},
		{v.Due.Defragment, "defragment now"}, {v.Due.Compact, "compact now"}, {v.Due.Shorten, "shorten now"},
	} {
		if flag.set {
			text += ", " + flag.text
		}
	}
	return text
}

func TestDecide(t *testing.T) {
	with := func(m Member, change func(*Member)) Member {
		change(&m)
		return m
	}
	onDisk := func(m Member, free int64) Member {
		m.SetDisk(free*mib, nil)
		m.DiskFull = free < 16
		return m
	}
	fragmented := member(70, Sizes{30, 30, 30, 30, 30})
	for _, c := range []struct {
		name       string
		member     Member
		recovering bool
		want       string
	}{
		{"far from the quota", fragmented, false, "ample, defragment to 30, fits"},
		{"growing fast", with(fragmented, func(m *Member) { m.Growth = 2 * mib }), false,
			"near, defragment to 30, fits, defragment now"},
		{"the example", with(member(99, Sizes{93, 60, 60, 20, 20}), func(m *Member) { m.Write = 2 * mib }),
			false, "full, compact to 60, fits, defragment now, compact now"},
		{"a small disk", with(member(99, Sizes{60, 60, 60, 60, 60}), func(m *Member) { m.DiskFree = 70 * mib }), false,
			"near, defragment to 60"},
		{"expired history on a disk", onDisk(member(30, Sizes{30, 5, 5, 5, 5}), 86), false,
			"ample, defragment to 30, fits, compact now"},
		{"half of a disk", onDisk(member(50, Sizes{20, 20, 20, 20, 20}), 66), false,
			"ample, defragment to 20, fits, defragment now"},
		{"a full disk keeps the retention", onDisk(member(70, Sizes{70, 70, 10, 5, 5}), 14), false,
			"full, drop history to 5"},
		{"free pages end its alarm", onDisk(member(80, Sizes{80, 30, 30, 30, 30}), 14), true, "full, compact to 30, fits"},
		{"tombstones need the free pages", with(member(80, Sizes{80, 50, 50, 50, 50}), func(m *Member) {
			m.Needs.Tombstones = 45 * mib
			m.SetDisk(14*mib, &schedulepb.FullDisk{Needed: 65 * mib})
		}), true, "full, delete keys to 50"},
		{"a copy frees nothing on Btrfs", with(member(80, Sizes{80, 80, 80, 80, 80}), func(m *Member) {
			m.Needs.Rewritten = 80 * mib
			m.SetDisk(100*mib, &schedulepb.FullDisk{Needed: 120 * mib})
		}), true, "full, delete keys to 80, crowded"},
		{"a long retention", member(95, Sizes{93, 92, 40, 20, 20}), false, "near, shorten to 40, fits, shorten now"},
		{"no minimum retention", member(100, Sizes{93, 93, 93, 20, 20}), false, "full, drop history to 20, crowded"},
		{"packed by 0.6.0", member(73, Sizes{85, 85, 85, 85, 85}), false,
			"ample, defragment to 85, fits, crowded, copy grows"},
		{"no quota", with(fragmented, func(m *Member) { m.Quota = -1 }), false, "ample, defragment to 30, fits"},
		{"a huge quota", with(fragmented, func(m *Member) { m.Quota = math.MaxInt64 }), false,
			"ample, defragment to 30, fits"},
		{"after an alarm", member(91, Sizes{89, 89, 89, 89, 89}), true,
			"full, defragment to 89, fits, crowded, defragment now"},
		{"too much data", member(100, Sizes{95, 95, 95, 95, 95}), true, "full, delete keys to 95, crowded"},
		{"everything is deleted", member(190, Sizes{185, 185, 185, 94, 0}), true, "full, drop history to 94, crowded"},
		{"and compacted", member(190, Sizes{94, 94, 94, 94, 0}), true,
			"full, defragment to 94, fits, crowded, defragment now"},
		{"and defragmented", member(94, Sizes{94, 94, 94, 94, 0}), true, "near, defragment to 94, fits, crowded"},
	} {
		v := Decide(Cluster{Members: []Member{c.member}, Size: 3, Recovering: c.recovering})[0]
		if got := v.summary(); got != c.want {
			t.Errorf("%s: %s; want %s", c.name, got, c.want)
		}
	}
}

// The disk has 10 MiB free, and a copy of more than 16 MiB needs 16 more.
func TestFreePagesCountForACopy(t *testing.T) {
	for _, c := range []struct {
		packed, reusable, copied int64
		makesHoles, want         bool
	}{
		{packed: 30, reusable: 60, copied: 30, makesHoles: true, want: true},
		{packed: 30, reusable: 60, copied: 30},
		{packed: 30, reusable: 30, copied: 30, makesHoles: true},
		{packed: 96, copied: 20, makesHoles: true, want: true}, // after a compaction
		{packed: 96, copied: 35, makesHoles: true},             // which may leave 70 MiB in use
	} {
		m := Member{File: 100 * mib, Needs: reserve.Needs{Reusable: c.reusable * mib, MakesHoles: c.makesHoles}}
		m.Packed[Defragment] = c.packed * mib
		m.SetDisk(10*mib, nil)
		if got := m.DiskHolds(c.copied * mib); got != c.want {
			t.Errorf("%+v: %t", c, got)
		}
	}
}

func TestEachMemberHasItsOwnQuota(t *testing.T) {
	large, small := member(95, Sizes{95, 95, 20, 20, 20}), member(95, Sizes{95, 95, 20, 20, 20})
	large.Quota *= 10
	if v := Decide(Cluster{Members: []Member{large, small}, Size: 2}); v[0].Due.Shorten || !v[1].Due.Shorten {
		t.Errorf("%s; %s", v[0].summary(), v[1].summary())
	}
}
