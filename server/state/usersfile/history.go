package usersfile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/upkeep-kv/upkeep/internal/phrases"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/auth"
)

// Each member has its own copy of the users file. If a copy has an earlier password, either the copy is stale, or an
// operator has changed the password back. A stale copy must not undo a change, so the two cases must be told apart.
//
// For this, the cluster stores the history of the versions that it has applied. Each member also stores a mark on its
// own disk: the newest version at the last time when its copy was up to date. For example, root has password A, and m2
// is down when it changes:
//
//	event                        history      mark of m1   mark of m2   effect
//	both copies have A           1:A          1            1
//	the copy of m1 gets B        1:A 2:B      2            1            B is new, and is applied
//	m2 returns with A            1:A 2:B      2            1            ignored: m2 has never had version 2
//	the copy of m1 gets A again  1:A 2:B 3:A  3            1            applied: m1 has had version 2
//
// A version of a password is set only once, and then flagged as used. Otherwise, each start would undo `user passwd`
// and `user delete`, and bring back a password that has leaked. The flag follows the change of the user, so any member
// completes the work of one that has crashed in between. It is cleared when the file no longer has the user.

const (
	// historyRole is a role without users, whose permissions store the history. Members of earlier releases and of etcd replicate a role
	// like any other, and snapshots contain it.
	historyRole = phrases.HistoryRole

	// The number of versions that the history keeps of the list of users, and of each password. Checking a new password takes one bcrypt
	// hash for each of its versions.
	keptLists, keptPasswords = 200, 16

	listPart     = "users"
	passwordPart = "password of "
)

// history contains the versions of the parts of the file that the cluster has applied, oldest first. One part is the list of users with
// their prefixes, and each password is another part, because each is in a file of its own.
type history []version

// version is one version of a part. It is stored as the key of a permission, which consists of a serial number, a hash and the part:
//
//	0000000001 9f86d081...        users                 SHA-256, in hexadecimal
//	0000000002 JDJhJDEwJHh...     password of root      bcrypt, as auth.Store.Hash returns it
//
// Members that record at the same time may use the same serial number, and may record the same password twice. Versions from before the
// history began have the serial number 0. The type of the permission is READWRITE for a used password, and else READ.
type version struct {
	key        string
	serial     uint64
	hash, part string
	used       bool // whether the user has been given this password
}

// store returns the command that adds v to the history, or updates its flag.
func (v version) store() *pb.InternalRaftRequest {
	p := &authpb.Permission{PermType: authpb.Permission_READ, Key: []byte(v.key)}
	if v.used {
		p.PermType = authpb.Permission_READWRITE
	}
	grant := &pb.AuthRoleGrantPermissionRequest{Name: historyRole, Perm: p}
	return &pb.InternalRaftRequest{AuthRoleGrantPermission: grant}
}

func readHistory(store *auth.Store) (h history) {
	permissions, _ := store.RoleGet(store.Root(), historyRole) // none if the role does not exist
	for _, p := range permissions {
		if fields := strings.SplitN(string(p.Key), " ", 3); len(fields) == 3 {
			if serial, err := strconv.ParseUint(fields[0], 10, 64); err == nil {
				used := p.PermType == authpb.Permission_READWRITE
				h = append(h, version{key: string(p.Key), serial: serial, hash: fields[1], part: fields[2], used: used})
			}
		}
	}
	slices.SortStableFunc(h, func(a, b version) int { return cmp.Compare(a.serial, b.serial) })
	return h
}

// newest returns the last version, or the zero value if there is none.
func (h history) newest() version {
	if len(h) == 0 {
		return version{}
	}
	return h[len(h)-1]
}

// password returns the latest version of a user's password, or the zero value if there is none.
func (h history) password(user string) version {
	for _, v := range slices.Backward(h) {
		if v.part == passwordPart+user {
			return v
		}
	}
	return version{}
}

// hasUsed reports whether h has v with the flag used.
func (h history) hasUsed(v version) bool {
	v.used = true
	return slices.Contains(h, v)
}

// release returns the commands that clear the flags of the users that the file no longer has. If such a user returns to
// the file, it is added again, even with the same password.
func (h history) release(users Users) (commands []*pb.InternalRaftRequest) {
	for _, v := range h {
		if _, stays := users[strings.TrimPrefix(v.part, passwordPart)]; v.used && !stays {
			v.used = false
			commands = append(commands, v.store())
		}
	}
	return commands
}

// part is the list of users or a password, as the file of this member has it.
type part struct {
	name    string
	content string // the hash of the list, or the password itself
}

func (u Users) parts() []part {
	list := sha256.New()
	parts := []part{{name: listPart}}
	for _, name := range u.names() {
		fmt.Fprintf(list, "%q\n", name)
		for _, p := range u[name].permissions() {
			fmt.Fprintf(list, "%d %q %q\n", p.PermType, p.Key, p.RangeEnd)
		}
		parts = append(parts, part{passwordPart + name, u[name].password})
	}
	parts[0].content = fmt.Sprintf("%x", list.Sum(nil))
	return parts
}

// matches reports whether v is the hash of p.
func (p part) matches(v version) bool {
	if p.name == listPart {
		return p.content == v.hash
	}
	hash, err := base64.StdEncoding.DecodeString(v.hash)
	return err == nil && bcrypt.CompareHashAndPassword(hash, []byte(p.content)) == nil
}

// errOutdated means that the cluster has replaced a part of the file, and this member's copy has not followed.
var errOutdated = errors.New("the file is older than the one that the cluster has applied")

// changes returns the parts that differ from their latest versions. mark is the key of the newest version at the last time when this
// member's file was up to date, or else neverCurrent or "".
//
// If a part equals an earlier version, the mark tells why. If this version was replaced at or before the mark, the member has had its
// successor, so somebody has changed the file back. Otherwise the member has missed a change, and the error is errOutdated.
func (h history) changes(parts []part, mark string) (changed []part, err error) {
	marked := slices.IndexFunc(h, func(v version) bool { return v.key == mark })
	for _, p := range parts {
		found, successor := h.find(p)
		if found && successor > marked {
			return nil, fmt.Errorf("%w: it has an earlier version of the %s", errOutdated, p.name)
		}
		if !found || successor >= 0 {
			changed = append(changed, p)
		}
	}
	return changed, nil
}

// find reports whether p is in the history. successor is the index of the version that has replaced it, or -1 if there is none. If p is not
// found, successor is the oldest version of the part.
func (h history) find(p part) (found bool, successor int) {
	successor = -1
	for i, v := range slices.Backward(h) {
		if v.part != p.name {
			continue
		}
		if p.matches(v) {
			return true, successor
		}
		successor = i
	}
	return false, successor
}

// recordAsOldest inserts a part at the start of the history, if h has versions of it but none that matches. The file
// then counts as outdated. It returns the resulting history.
//
// It is meant for a member that has served without a mark, usually on an earlier release. Its file may have been replaced before the history
// began. If the file is new instead, it takes effect when it reaches a member with a mark, for which it looks like a change back.
func (k Keeper) recordAsOldest(ctx context.Context, h history, parts []part) (history, error) {
	for _, p := range parts {
		if found, successor := h.find(p); !found && successor >= 0 {
			v, err := k.add(ctx, p, 0)
			if err != nil {
				return nil, err
			}
			h = slices.Insert(h, 0, v)
		}
	}
	return h, nil
}

// record adds a version of each part to h, which must be the current history. It returns the result.
func (k Keeper) record(ctx context.Context, h history, changed []part) (history, error) {
	if !slices.Contains(k.Auth.RoleList(), historyRole) {
		if err := k.Propose(ctx, &pb.InternalRaftRequest{AuthRoleAdd: &pb.AuthRoleAddRequest{Name: historyRole}}); err != nil {
			return nil, err
		}
	}
	for _, p := range changed {
		v, err := k.ifHistoryUnchanged(h).add(ctx, p, h.newest().serial+1)
		if err != nil {
			return nil, err
		}
		h = append(h, v)
	}
	return h, nil
}

// add stores a version of p in historyRole.
func (k Keeper) add(ctx context.Context, p part, serial uint64) (v version, err error) {
	v = version{serial: serial, hash: p.content, part: p.name}
	if p.name != listPart {
		if v.hash, err = k.Auth.Hash(ctx, p.content); err != nil {
			return v, err
		}
	}
	v.key = fmt.Sprintf("%010d %s %s", v.serial, v.hash, v.part)
	return v, k.Propose(ctx, v.store())
}

var errConcurrentChange = errors.New("another member applies its file at the same time")

// ifHistoryUnchanged returns a Keeper whose proposals fail once another member has added a version to h. A member
// records a version before it applies it. So a Keeper that sees an effect of a newer file cannot undo it.
func (k Keeper) ifHistoryUnchanged(h history) Keeper {
	propose := k.Propose
	k.Propose = func(ctx context.Context, command *pb.InternalRaftRequest) error {
		if readHistory(k.Auth).newest().key != h.newest().key {
			return errConcurrentChange
		}
		return propose(ctx, command)
	}
	return k
}

// prune returns the commands that remove the oldest versions. The passwords of users that the file no longer has share
// one limit. They are not removed at once, because such a user may be added again.
func (h history) prune(parts []part) (commands []*pb.InternalRaftRequest) {
	const removed = ""
	slots := map[string]int{removed: keptLists}
	for _, p := range parts {
		slots[p.name] = keptPasswords
	}
	slots[listPart] = keptLists
	for _, v := range slices.Backward(h) {
		name := v.part
		if _, stays := slots[name]; !stays {
			name = removed
		}
		if slots[name]--; slots[name] < 0 {
			commands = append(commands, &pb.InternalRaftRequest{AuthRoleRevokePermission: &pb.AuthRoleRevokePermissionRequest{
				Role: historyRole, Key: []byte(v.key),
			}})
		}
	}
	return commands
}
