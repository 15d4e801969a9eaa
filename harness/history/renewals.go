package history

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/server/state/inspect"
)

// Renewed records that the cluster has renewed a lease for the client with the given name.
func (c *Changes) Renewed(lease int64, client string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.renewedFor[lease] = client
}

// RenewalsText says which leases the cluster has renewed for whom, and how to test without that. The text begins with a
// line break, and is "" if there are no such leases.
func (c *Changes) RenewalsText() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.renewedFor) == 0 {
		return ""
	}
	leasesOf := map[string][]int64{}
	for _, lease := range slices.Sorted(maps.Keys(c.mu.renewedFor)) {
		client := c.mu.renewedFor[lease]
		leasesOf[client] = append(leasesOf[client], lease)
	}
	var parts []string
	for _, client := range slices.Sorted(maps.Keys(leasesOf)) {
		parts = append(parts, listText(leasesOf[client], c.leaseTextLocked)+" for "+client)
	}
	return "\nWhile time jumped, the cluster has renewed " + strings.Join(parts, "; ") + "." +
		"\nA client keeps such a lease even if it has silently stopped renewing it. The command crash ends these " +
		"renewals. To test without them, set the clock to speed 1 and sleep for more than a TTL, or set UPKEEP_ETCD."
}

func (c *Changes) leaseTextLocked(lease int64) string {
	if keys := c.keysLocked(lease); len(keys) > 0 {
		return fmt.Sprintf("lease %x (%s)", lease, listText(keys, inspect.KeyText))
	}
	return fmt.Sprintf("lease %x", lease)
}
