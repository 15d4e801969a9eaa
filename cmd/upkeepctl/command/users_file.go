package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/phrases"
)

// This file warns of changes that a member with --users-file will undo. They are not refused: a permission may have to
// end at once, and the members may no longer have the flag.

// hasUsersFile reports whether the cluster has applied a file of users. If the roles cannot be listed, the caller's
// change will fail as well, and report the reason.
func hasUsersFile(ctx context.Context, client *clientv3.Client) bool {
	resp, err := client.RoleList(ctx)
	return err == nil && slices.Contains(resp.Roles, phrases.HistoryRole)
}

// warnOfFile warns that a change does not last, and names the remedy.
func (a *app) warnOfFile(remedy string) {
	fmt.Fprintf(a.err, "Warning: a member with --users-file undoes this change when it starts, or when its files "+
		"change. To keep the change, %s on all members.\n", remedy)
}

// warnOfFileRole calls warnOfFile if a changed role belongs to a file of users. err is the error of the change.
func (a *app) warnOfFileRole(role string, err error) {
	if user, found := strings.CutPrefix(role, phrases.FileRolePrefix); found && err == nil {
		a.warnOfFile(fmt.Sprintf("edit the prefixes of the user %q in the file", user))
	}
}
