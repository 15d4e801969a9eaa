package backups

import (
	"fmt"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/mvcc/times"
)

func TestRevisionsWithoutACredibleTimeAreUnseen(t *testing.T) {
	table := times.Table{Current: 30, Spans: []times.Span{
		{First: 2, Last: 9, From: 100, To: 130},
		{First: 12, Last: 12, From: 200, To: 200},
		{First: 13, Last: 15, From: 900, To: 900}, // a clock that was ahead
		{First: 16, Last: 20, From: 300, To: 300},
		{First: 21, Last: 30, From: 5000, To: 5000}, // and one that still is
	}}
	var got string
	for _, s := range samplesOf(table, time.Unix(1000, 0)) {
		got += fmt.Sprintf(" %d@%d", s.Revision, s.Time.Unix())
		if !s.UnseenSince.IsZero() {
			got += fmt.Sprintf("(unseen since %d)", s.UnseenSince.Unix())
		}
	}
	want := " 2@101 9@131 11@201(unseen since 131) 12@201 15@301(unseen since 201) 20@301 30@1000(unseen since 301)"
	if got != want {
		t.Errorf("got %s\nwant%s", got, want)
	}
}
