package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// mixedMembers is the size of the clusters in the mixed row.
const mixedMembers = 3

// mixed measures puts and gets on a cluster of the first server, and on clusters in which one or two members run the
// second server. In these mixed clusters, members of both kinds lead in turn. The table shows the results of the mixed
// clusters in the column of the second server.
func (b *bench) mixed(ctx context.Context) error {
	for round := range b.rounds {
		for mixedIn := 1; mixedIn < mixedMembers; mixedIn++ {
			if err := b.mixedRound(ctx, round, mixedIn); err != nil {
				return fmt.Errorf("round %d, %s of the second server: %w", round+1, plural(mixedIn, "member"), err)
			}
		}
	}
	return nil
}

// mixedRound measures a cluster of the first server, and a mixed cluster. In the mixed cluster, the first few members
// run the second server, and the others run the first server. mixedIn is the number of members that run the second
// server.
func (b *bench) mixedRound(ctx context.Context, round, mixedIn int) error {
	first, second := b.servers[0], b.servers[1]
	var clusters []*cluster
	for _, server := range b.order(round) {
		others := map[int]contender{}
		for i := mixedIn; i < mixedMembers; i++ {
			others[i] = first
		}
		c, err := startWarm(ctx, server, others, b.dir, mixedMembers)
		if err != nil {
			return fmt.Errorf("%s: %w", server.name, err)
		}
		defer c.remove()
		clusters = append(clusters, c)
	}
	leaders := []struct {
		member int
		name   string
	}{{0, second.name}, {mixedMembers - 1, first.name}}
	for _, leader := range leaders {
		for _, c := range clusters {
			if err := c.lead(ctx, leader.member); err != nil {
				return fmt.Errorf("%s: %w", c.server.name, err)
			}
		}
		for _, w := range []workload{{name: "put", request: putOne(putKeys)}, {name: "get, linearizable", request: getOne("get", getKeys)}} {
			for _, clients := range b.clients {
				row := fmt.Sprintf("mixed, %d of %d %s, %s leads: %s, %s",
					mixedIn, mixedMembers, second.name, leader.name, w.name, plural(clients, "client"))
				loop := closedLoop{callers: clients, connections: b.connections[0], warmup: b.warmup, duration: b.duration, request: w.request}
				for _, c := range clusters {
					if err := b.repeat(ctx, c, row, loop); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

// lead transfers leadership to a member from the current leader.
func (c *cluster) lead(ctx context.Context, member int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	to, err := dial(c.endpoints[member])
	if err != nil {
		return err
	}
	defer to.Close()
	for ; ctx.Err() == nil; routine.Sleep(ctx, 50*time.Millisecond) {
		status, err := to.Status(ctx, c.endpoints[member])
		if err != nil {
			continue
		}
		if status.Leader == status.Header.MemberId {
			return nil
		}
		for _, endpoint := range c.endpoints { // only the leader accepts the request
			from, err := dial(endpoint)
			if err != nil {
				return err
			}
			_, _ = from.MoveLeader(ctx, status.Header.MemberId) // the result shows in the next status
			from.Close()
		}
	}
	return errors.New("the leadership transfer did not succeed")
}
