package engine

import "context"

// startLoad runs Settings.Load until the cluster ends. Only goroutines of the bubble may call it.
func (c *Cluster) startLoad() {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.settings.Load(ctx, c.fleet.Client)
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
