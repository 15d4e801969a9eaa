package engine

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// startLoad runs the load of the settings until the cluster ends. Only goroutines of the bubble may call it.
func (c *Cluster) startLoad() {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if load := c.settings.LoadByMember; load != nil {
			load(ctx, c.clientOfLoad)
		} else {
			c.settings.Load(ctx, c.fleet.Client)
		}
	}()
	endMembers := c.end
	c.end = func() error {
		c.bubble.Run(func() {
			cancel()
			<-ended
		})
		return endMembers()
	}
}

func (c *Cluster) clientOfLoad(number int) *clientv3.Client {
	for _, m := range c.fleet.Connected() {
		if m.Number == number && m.HasStarted() {
			return m.Client()
		}
	}
	return c.fleet.Client()
}
