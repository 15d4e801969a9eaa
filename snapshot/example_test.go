package snapshot_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/snapshot"
)

// This example saves a snapshot of a member, and starts another member from it.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)

	file, restored := filepath.Join(dir, "backup.db"), filepath.Join(dir, "restored")
	withMember(ctx, filepath.Join(dir, "original"), func(client *clientv3.Client) {
		_, err := client.Put(ctx, "greeting", "hello")
		check(err)
		stream, err := client.Snapshot(ctx)
		check(err)
		defer stream.Close()
		_, err = snapshot.Save(ctx, snapshot.FromReader(stream), file, snapshot.SaveOptions{})
		check(err)
	})

	_, err = snapshot.Restore(ctx, snapshot.RestoreOptions{SnapshotPath: file, DataDir: restored})
	check(err)
	withMember(ctx, restored, func(client *clientv3.Client) {
		got, err := client.Get(ctx, "greeting")
		check(err)
		fmt.Println(string(got.Kvs[0].Value))
	})
	// Output: hello
}

// withMember runs a member while it calls use.
func withMember(ctx context.Context, dir string, use func(*clientv3.Client)) {
	cfg, err := config.Parse([]string{
		"--data-dir", dir, "--listen-peer-urls=http://127.0.0.1:0",
		"--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:0",
	}, nil)
	check(err)
	member, err := server.Start(ctx, cfg, server.Options{})
	check(err)
	defer member.Close()
	select {
	case <-member.Ready():
	case <-member.Done():
		panic(member.Err())
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: member.ClientURLs()})
	check(err)
	defer client.Close()
	use(client)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
