package libraries

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// patience is how long a test waits for a change.
const patience = 3 * time.Second

func addresses(t *testing.T) []string {
	t.Helper()
	list := os.Getenv("ETCDCTL_ENDPOINTS")
	if list == "" {
		t.Fatal("ETCDCTL_ENDPOINTS is not set; use: upkeep local exec -- go test")
	}
	return strings.Split(list, ",")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: addresses(t)})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// eventually waits until read returns the wanted values, in any order.
func eventually(t *testing.T, read func() ([]string, error), want ...string) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		got, err := read()
		check(t, err)
		if got = slices.Sorted(slices.Values(got)); slices.Equal(got, want) {
			return
		}
		if time.Since(begin) > patience {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// latest returns a function that takes all waiting updates from a channel, and describes the last one so far.
func latest[T any](updates <-chan T, describe func(T) ([]string, error)) func() ([]string, error) {
	var last []string
	return func() (_ []string, err error) {
		for len(updates) > 0 && err == nil {
			last, err = describe(<-updates)
		}
		return last, err
	}
}
