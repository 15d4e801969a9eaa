package virtual

import (
	"context"
	"os"
	"path/filepath"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// reset prepares the cluster for the next test. Usually, it only empties the running members, because starting new ones
// takes longer. It starts a new cluster if members have lost data, if the membership has changed, if a database has
// become too large, or if emptying the members fails.
func (c *Cluster) reset(ctx context.Context, command verbs.Command) (string, error) {
	c.bubble.setSpeed(c.settings.Speed)
	// Only a user looks at the messages. For a program, delayed messages would hold up watch events while the clock is frozen.
	c.post.reset(!command.FromProgram)
	c.removePrograms()
	c.ledger.clear()
	c.leases.forget()
	c.roles.Forget()
	if c.faults.spoiled || c.tooLarge() || c.empty(ctx) != nil {
		c.replace()
	}
	c.beginTest()
	return "the cluster is empty", nil
}

// tooLarge reports whether a database has grown so much that the next test might exceed the quota.
func (c *Cluster) tooLarge() bool {
	const largest = 64 << 20
	for _, m := range c.running() {
		if figures := m.Server().Figures(); figures.File > largest || figures.Quota > 0 && figures.File > figures.Quota/2 {
			return true
		}
	}
	return false
}

// empty removes all faults and deletes everything in the store.
func (c *Cluster) empty(ctx context.Context) error {
	for _, m := range c.cluster.Members() {
		m.EmptyDisk()
		m.SlowDisk(0)
		m.SetClock(0)
		if c.faults.paused.has(m) {
			m.Resume()
		}
	}
	c.faults.paused.Clear()
	c.healNetwork()
	for _, m := range c.cluster.Members() {
		if !runs(m) {
			if err := c.launch(m); err != nil {
				return err
			}
		}
	}
	for _, m := range c.cluster.Members() {
		m.WaitReady()
	}
	c.cluster.Leader()
	c.cluster.Disarm()
	client := c.client()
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
	if revision := deleted.Header.Revision; revision > c.cluster.Member(0).Server().CompactRevision() {
		if _, err := client.Compact(ctx, revision); err != nil {
			return err
		}
	}
	c.cluster.WaitApplied()
	return nil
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

// replace ends all members and starts a new cluster on the same ports.
func (c *Cluster) replace() {
	c.oldData = dataOf(c.cluster.Members())
	c.killAll()
	c.closeAdded()
	c.found()
}

// removeOldData deletes the data of replaced members in the background, because this can take longer than the rest of the reset on a busy disk.
// It is called outside the bubble. It ignores errors, because the caller of Start deletes the whole directory in the end.
func (c *Cluster) removeOldData() {
	if dir := c.oldData; dir != "" {
		c.oldData = ""
		c.serving.Go(func() { _ = os.RemoveAll(dir) })
	}
}

// dataOf returns the directory that has the data of a whole cluster.
func dataOf(members []*cluster.Member) string { return filepath.Dir(members[0].DataDir()) }

// closeAdded closes the ports of members that were added later.
func (c *Cluster) closeAdded() {
	founders := map[string]bool{}
	for number := 1; number <= c.settings.Members; number++ {
		founders[nameOf(number)] = true
	}
	c.ports.Lock()
	defer c.ports.Unlock()
	for name, p := range c.ports.byName {
		if !founders[name] {
			p.Close()
			delete(c.ports.byName, name)
		}
	}
}
