// Holder holds a lock for TestHolders, which describes its arguments and its output.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const ttlSeconds = 6

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func main() {
	kind, key, endpoints := os.Args[1], os.Args[2], strings.Split(os.Args[3], ",")
	// By default, gRPC waits for a random and growing time before it connects again.
	steadily := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second},
		MinConnectTimeout: time.Minute,
	})
	client := must(clientv3.New(clientv3.Config{
		Endpoints: endpoints[:1], DialTimeout: time.Minute, DialOptions: []grpc.DialOption{steadily},
	}))
	lease := must(client.Grant(context.Background(), ttlSeconds)).ID
	must(client.Put(context.Background(), key, "", clientv3.WithLease(lease)))
	if kind == "correct" {
		<-must(client.KeepAlive(context.Background(), lease))
		session := must(concurrency.NewSession(client, concurrency.WithLease(lease)))
		go func() {
			<-session.Done()
			fmt.Println("lost")
		}()
	} else {
		must(client.KeepAliveOnce(context.Background(), lease))
		go persist(client, lease)
	}
	client.SetEndpoints(endpoints...) // the last renewal has used the first one
	fmt.Println("held")
	must(io.ReadAll(os.Stdin))
}

// persist ignores errors, and so believes in its lease until a member says that it has ended.
func persist(client *clientv3.Client, lease clientv3.LeaseID) {
	for range time.Tick(time.Second) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, err := client.KeepAliveOnce(ctx, lease)
		cancel()
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			fmt.Println("lost")
			return
		}
	}
}
