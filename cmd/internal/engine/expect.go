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

func (c *Cluster) check(_ context.Context, command verbs.Command) (string, error) {
	if unmet := c.changes.End(command.What == "after-cleanup"); len(unmet) > 0 {
		return "", verbs.Conflict("%s", strings.Join(unmet, "\n"))
	}
	return "all expected keys have stayed", nil
}
