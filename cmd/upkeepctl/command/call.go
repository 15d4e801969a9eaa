package command

import (
	"context"

	"github.com/spf13/cobra"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/printer"
)

// request calls the cluster and returns the response to print, or nil if there is nothing to print.
type request func(ctx context.Context, client *clientv3.Client) (any, error)

// afterPrompt returns a context with a new command timeout. Typing an answer may have used up the first one.
func (c *connector) afterPrompt(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), c.opts.commandTimeout)
}

// call implements most commands. It connects, makes the request within the command timeout, and prints the response.
func (c *connector) call(cmd *cobra.Command, ask request) error {
	client, out, err := c.connect(cmd)
	if err != nil {
		return err
	}
	defer closeClient(client)
	ctx, cancel := c.timeout(cmd)
	defer cancel()
	resp, err := ask(ctx, client)
	if err != nil || resp == nil {
		return err
	}
	return out.Print(resp)
}

// whenConnected implements commands without a time limit. It calls do once a server answers.
func (c *connector) whenConnected(cmd *cobra.Command, do func(*clientv3.Client, printer.Printer) error) error {
	client, out, err := c.connect(cmd)
	if err != nil {
		return err
	}
	defer closeClient(client)
	if err := c.awaitConnection(cmd, client); err != nil {
		return err
	}
	return do(client, out)
}

// callAt calls ask with a client for the given endpoints, within the command timeout.
func (c *connector) callAt(cmd *cobra.Command, endpoints []string, ask func(context.Context, *clientv3.Client) error) error {
	client, err := c.clientFor(endpoints)
	if err != nil {
		return err
	}
	defer closeClient(client)
	ctx, cancel := c.timeout(cmd)
	defer cancel()
	return ask(ctx, client)
}
