// Package catalog is an example of a service that must cope with the maintenance of its cluster. It keeps the items of a shop, their prices and
// their stock.
//
// The service is correct, but the environment variable BUG switches on one of eight usual bugs. The tests in catalog_test.go pass with each of
// them. The recipes in recipes_test.go fail, and so do the ordinary tests under `upkeep local --virtual --explore`.
package catalog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func bug(name string) bool { return os.Getenv("BUG") == name }

// Prefixes of keys.
const items, archive, stock, receipts = "items/", "archive/", "stock/", "receipts/"

// Catalog is an instance of the service.
type Catalog struct {
	client    *clientv3.Client
	endpoints []string
	timeout   time.Duration // of one attempt
}

// Open connects to a cluster. A request that takes longer than timeout is sent again.
func Open(endpoints []string, timeout time.Duration) (*Catalog, error) {
	config := clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()}
	if bug("one-member") {
		config.Endpoints = endpoints[:1] // the nearest member is the fastest
	}
	client, err := clientv3.New(config)
	return &Catalog{client, endpoints, timeout}, err
}

// Close ends the connections.
func (c *Catalog) Close() error { return c.client.Close() }

// SetPrice adds an item, or changes its price.
func (c *Catalog) SetPrice(ctx context.Context, item, price string) error {
	err := c.try(ctx, func(ctx context.Context) error {
		_, err := c.client.Put(ctx, items+item, price)
		return err
	})
	if err != nil {
		return fmt.Errorf("the price is not set: %w", err)
	}
	return nil
}

// Remove removes an item.
func (c *Catalog) Remove(ctx context.Context, item string) error {
	return c.try(ctx, func(ctx context.Context) error {
		_, err := c.client.Delete(ctx, items+item)
		return err
	})
}

func (c *Catalog) get(ctx context.Context, key string, options ...clientv3.OpOption) (found *clientv3.GetResponse, err error) {
	err = c.try(ctx, func(ctx context.Context) error {
		found, err = c.client.Get(ctx, key, options...)
		return err
	})
	return found, err
}

// errAgain makes try call its function again.
var errAgain = errors.New("another client was faster")

// try calls f until it succeeds, its error is permanent, or ctx ends. A failed call may have had its effect, so f must be safe to repeat.
func (c *Catalog) try(ctx context.Context, f func(context.Context) error) error {
	for attempt := 1; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, c.timeout)
		err := f(limited)
		cancel()
		if !temporary(err) || ctx.Err() != nil || bug("one-member") && attempt == 4 {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func temporary(err error) bool {
	code := status.Code(err)
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		code = known.Code()
	}
	// ResourceExhausted includes NOSPACE, which lasts only until the cluster has been cleaned.
	return code == codes.Unavailable || code == codes.ResourceExhausted || code == codes.DeadlineExceeded ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errAgain)
}
