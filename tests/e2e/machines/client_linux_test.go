package machines

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/tests/support/wait"
	"github.com/upkeep-kv/upkeep/tests/support/writes"
)

// callTimeout is the timeout for one call to the cluster. All calls are repeated until they succeed.
const callTimeout = 2 * time.Second

// client returns a client that connects to all machines by their names. The caller closes it.
func (n *network) client() *clientv3.Client {
	n.t.Helper()
	var endpoints []string
	for _, m := range n.machines {
		endpoints = append(endpoints, m.Name+":2379")
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)},
	})
	must(n.t, err)
	return client
}

// call repeats a call to the cluster until it succeeds. Each attempt has a new client, because the machines may have got other addresses.
func (n *network) call(what string, do func(context.Context, *clientv3.Client) error) {
	n.t.Helper()
	wait.Until(n.t, what, func() bool {
		client := n.client()
		defer client.Close()
		ctx, cancel := context.WithTimeout(n.t.Context(), callTimeout)
		defer cancel()
		return do(ctx, client) == nil
	})
}

// write starts a writer, and waits for its first writes.
func (n *network) write() *writes.Writer {
	n.t.Helper()
	n.writers++
	return writes.Start(n.t, fmt.Sprintf("writer %d/", n.writers), callTimeout, n.client)
}
