package engine

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/upkeep-kv/upkeep/cmd/internal/history"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

func (c *Cluster) expect(ctx context.Context, command verbs.Command) (string, error) {
	pair, err := c.holder(ctx, command.Key)
	if err != nil {
		return "", err
	}
	holder := ""
	if pair.Lease != 0 {
		holder = c.ledger.ownerOf(pair.Lease, c.shared).name
	}
	c.changes.Expect(command.Key, pair, holder)
	return history.PairText(pair.Key, pair.Value) + " is expected to stay", nil
}

// compareExpected compares the expected keys with the store, because keys can change without a request for them.
func (c *Cluster) compareExpected(ctx context.Context, culprit string) {
	c.changes.Compare(culprit, func(named string) (*mvccpb.KeyValue, error) {
		pair, err := c.holder(ctx, named)
		if refusal, ok := errors.AsType[*verbs.Error](err); ok && refusal.Code == http.StatusNotFound {
			return nil, nil
		}
		return pair, err
	})
}

// check also reads the store. The requests alone do not show a write whose answer was an error, or that went past the
// relays, or the expiry of a lease that the engine has not seen granted.
func (c *Cluster) check(ctx context.Context, command verbs.Command) (string, error) {
	c.compareExpected(ctx, "a request or an expiry")
	if unmet := append(c.changes.End(command.What == "after-cleanup"), c.injector.TakeUnused()...); len(unmet) > 0 {
		return "", verbs.Conflict("%s", strings.Join(unmet, "\n"))
	}
	return "all expected keys have stayed", nil
}
