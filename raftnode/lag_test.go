package raftnode

import (
	"testing"
	"time"
)

// In the scripts, each character is a tick of 100 ms. At "=", the leader has applied as much as the other voter. At ".", only the other
// voter has applied further entries.
func TestLag(t *testing.T) {
	for _, test := range []struct {
		name, script string
		want         time.Duration
	}{
		{"keeps up", "==========", 0},
		{"a little late", "=...=...=...=", 0},
		{"stuck", "=..........", 900 * time.Millisecond},
		{"catches up after each sync", "=........==........===........", 2800 * time.Millisecond},
		{"has recovered", "=........======", 0},
	} {
		now := time.Now()
		l := newLag(500*time.Millisecond, now)
		var own, other uint64
		var slow time.Duration
		for _, tick := range test.script {
			if other++; tick == '=' {
				own = other
			}
			now = now.Add(100 * time.Millisecond)
			slow = l.slowFor(own, other, now)
		}
		if slow != test.want {
			t.Errorf("%s: slow for %v, want %v", test.name, slow, test.want)
		}
	}
}
