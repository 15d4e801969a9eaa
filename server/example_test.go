package server_test

import (
	"context"
	"fmt"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/config"
)

// This example runs a member on a free port, and uses it with etcd's client.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)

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

	_, err = client.Put(ctx, "greeting", "hello")
	check(err)
	got, err := client.Get(ctx, "greeting")
	check(err)
	fmt.Println(string(got.Kvs[0].Value))
	// Output: hello
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
