package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// ErrUnconfirmed is the answer to the first of the two commands that delete the data of a user.
var ErrUnconfirmed = verbs.Conflict("to confirm, enter it again within a minute")

// reset prepares the cluster for the next test. Usually, it only empties the running members, because starting new ones
// takes longer. It starts a new cluster if it has a source of data, if members have lost data, if the membership has changed, if a
// database has become too large, if a defragmentation blocks a member, or if emptying the members fails.
func (c *Cluster) reset(ctx context.Context, command verbs.Command) (string, error) {
	if c.settings.KeepsData && time.Since(c.resetAsked) > time.Minute {
		c.resetAsked = time.Now()
		return "", fmt.Errorf("reset deletes all data of the cluster in %s; %w", c.settings.DataDir, ErrUnconfirmed)
	}
	c.resetAsked = time.Time{}
	c.bubble.SetSpeed(c.settings.Speed)
	// Only a user looks at the messages. For a program, delayed messages would hold up watch events while the clock is frozen.
	c.post.reset(!command.FromProgram)
	c.removePrograms()
	c.injector.Heal()
	c.ledger.clear()
	c.leases.forget()
	c.roles.Forget()
	c.forgetSnapshots()
	unfit := c.settings.From != "" || c.spoiled || slices.ContainsFunc(c.members(), (*member).blocked)
	if unfit || c.tooLarge(ctx) || !c.kind.repair(ctx) || c.empty(ctx) != nil || c.tooLarge(ctx) {
		if err := c.found(ctx); err != nil {
			return "", err
		}
	}
	if c.beginTest(ctx); c.settings.From != "" {
		return "the cluster has the data of its source again", nil
	}
	return "the cluster is empty", nil
}

// tooLarge reports whether a database has grown so much that the next test might exceed the quota. The size lacks the latest writes until
// they are committed.
func (c *Cluster) tooLarge(ctx context.Context) bool {
	const largest = 64 << 20
	for _, m := range c.running() {
		c.showSizes(ctx, m.name)
		if v := m.view(ctx); v.Size > largest || v.Quota > 0 && v.Size > v.Quota/2 {
			return true
		}
	}
	return false
}

// empty removes all faults and deletes everything in the store.
func (c *Cluster) empty(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, longestChange)
	defer cancel()
	for _, m := range c.members() {
		if m.paused.Swap(false) {
			if err := m.Resume(); err != nil {
				return err
			}
		}
	}
	c.healNetwork()
	if err := c.launchAll(ctx); err != nil {
		return err
	}
	client := c.client()
	if _, err := client.AlarmDisarm(ctx, &clientv3.AlarmMember{}); err != nil {
		return err
	}
	if err := removeUsers(ctx, client); err != nil {
		return err
	}
	if err := revokeLeases(ctx, client); err != nil {
		return err
	}
	deleted, err := client.Delete(ctx, "\x00", clientv3.WithFromKey())
	if err != nil {
		return err
	}
	c.timeline.Emptied.Store(deleted.Header.Revision)
	// Until the compaction is complete, the sizes lack the latest writes, and the next test cannot use their pages.
	_, err = client.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	return c.settle(ctx)
}

// launchAll starts the members that are stopped, and waits until all members serve clients and follow a leader.
func (c *Cluster) launchAll(ctx context.Context) error {
	members := c.members()
	errs := make([]error, len(members))
	// A member that started first would ask for votes before the others listen, and then wait for another election timeout.
	var starts sync.WaitGroup
	for i, m := range members {
		if !m.runs() {
			starts.Go(func() {
				if err := c.launch(m); err != nil {
					errs[i] = fmt.Errorf("starting %s: %w", m.name, err)
				}
			})
		}
	}
	starts.Wait()
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	for _, m := range members {
		if err := cmp.Or(c.waitFor(ctx, longestChange, m.name+" does not serve clients", m.hasStarted), m.exitError()); err != nil {
			return err
		}
	}
	if _, err := c.leader(ctx); !errors.Is(err, errNoPassword) {
		return err
	}
	return nil // a process serves clients only once it has a leader
}

func removeUsers(ctx context.Context, client *clientv3.Client) error {
	status, err := client.AuthStatus(ctx)
	if err != nil {
		return err
	}
	if status.Enabled {
		if _, err := client.AuthDisable(ctx); err != nil {
			return err
		}
	}
	users, err := client.UserList(ctx)
	if err != nil {
		return err
	}
	for _, name := range users.Users {
		if _, err := client.UserDelete(ctx, name); err != nil {
			return err
		}
	}
	roles, err := client.RoleList(ctx)
	if err != nil {
		return err
	}
	for _, name := range roles.Roles {
		if _, err := client.RoleDelete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func revokeLeases(ctx context.Context, client *clientv3.Client) error {
	leases, err := client.Leases(ctx)
	if err != nil {
		return err
	}
	var revoked sync.WaitGroup
	for _, lease := range leases.Leases {
		revoked.Go(func() { _, _ = client.Revoke(ctx, lease.ID) }) // fails if the lease has just expired
	}
	revoked.Wait()
	return nil
}

// replace ends all members, and starts a new cluster on the same ports. If prepare is not nil, it is called before the start, and may fill the
// data directories of the founders. The faults of clients remain. If replace fails, the next reset tries again.
func (c *Cluster) replace(ctx context.Context, prepare func(founders []*member) error) error {
	c.spoiled = true
	defer c.holdArrivals()()
	_ = c.killAll() // an error concerns files that are about to be deleted
	founders, err := c.runner.Found()
	if err != nil {
		return err
	}
	for number := len(founders) + 1; number <= c.lastNumber; number++ {
		c.closePort(nameOf(number))
	}
	if err := c.adoptOnly(founders); err != nil {
		return err
	}
	c.healMembers()
	for _, p := range c.programs() {
		if p.isolated.Load() {
			c.network.Load().Isolate(p.host) // the network may be new
		}
	}
	if prepare != nil {
		err = prepare(c.members())
	}
	if err == nil {
		err = c.launchAll(ctx)
	}
	c.spoiled = err != nil
	return err
}

// adoptOnly replaces the list of members.
func (c *Cluster) adoptOnly(founders []Member) error {
	c.noticing.Lock() // noticeExpiries needs a member
	defer c.noticing.Unlock()
	c.lastNumber = 0
	c.current.Store(new([]*member))
	for _, founder := range founders {
		if _, err := c.adopt(founder); err != nil {
			return err
		}
	}
	return nil
}

// removeOldData deletes the data of replaced members in the background, because this can take longer than the rest of the reset on a busy disk.
// It is called outside the bubble. It ignores errors, because the caller of Start deletes the whole directory in the end.
func (c *Cluster) removeOldData() {
	for _, dir := range c.oldData {
		c.serving.Go(func() { _ = os.RemoveAll(dir) })
	}
	c.oldData = nil
}
