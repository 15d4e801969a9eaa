package audit

import (
	"fmt"
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

func TestAuditOfWork(t *testing.T) {
	var a Audit
	a.Working("m1", "backup", true)
	a.Working("m1", "", false)
	a.Working("m2", "defrag", true)
	if a.Err() != nil || a.AtWork("m1") || !a.AtWork("m2") {
		t.Fatalf("tasks that follow each other: %v", a.Err())
	}
	a.Working("m3", "backup", true)
	if got := fmt.Sprint(a.Err()); got != "m3 began backup while m2 was executing defrag" {
		t.Errorf("tasks at the same time: %s", got)
	}
}

func TestAuditOfEvents(t *testing.T) {
	var a Audit
	events := []*schedulepb.Event{
		{Type: schedulepb.Event_BEGUN, Task: 1, Member: 0xa},
		{Type: schedulepb.Event_ENDED, Task: 1, Member: 0xa},
		{Type: schedulepb.Event_BEGUN, Task: 2, Member: 0xb},
		{Type: schedulepb.Event_BEGUN, Task: 3, Member: 0xc},
	}
	a.CheckEvents("m1", events)
	if got := fmt.Sprint(a.Err()); got != "in the events of m1, task 3 begins on c while task 2 is open on b" {
		t.Error(got)
	}
}
