package raftnode

import (
	"context"
	"testing"
)

// A proposal of etcd has little time to find room in the queue. If that time is up, it must still take a free place.
func TestSendAfterTheDeadline(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	queue := make(chan int, 50)
	for i := range cap(queue) + 1 {
		if err := send(ended, &lifetime{}, queue, i); (err == nil) != (i < cap(queue)) {
			t.Fatalf("message %d for a queue of %d: %v", i+1, cap(queue), err)
		}
	}
}
