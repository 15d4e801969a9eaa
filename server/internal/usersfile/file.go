// Package usersfile keeps the users of a cluster as --users-file describes them, and enables authentication:
//
//	root:
//	  password-file: /etc/upkeep/passwords/root
//	shop:
//	  password-file: /etc/upkeep/passwords/shop
//	  write: [/shop/]
//	  read: [/prices/]
//
// The user shop gets a role of its own, users-file:shop, with the permissions for these prefixes. The role also marks the user as one from the
// file, so the user is deleted when the file no longer contains it. Other users and roles are not touched.
//
// A member applies the file when it starts, and whenever the file or a password changes. The copies of the members change one after the other, and a
// machine may return after months. So the cluster keeps a history of the versions that it has applied, and a member ignores its file if it
// has missed a change (history.go).
package usersfile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/proto/authpb"
)

const (
	root = "root" // the name of the user and of its role
	// Limits of bcrypt, and of the name of a role.
	mostPasswordBytes = 72
	mostNameBytes     = 1024
)

// Users are the users in a file, by name.
type Users map[string]User

// User is an entry of the file.
type User struct {
	PasswordFile string `json:"password-file"` // a relative path starts in the directory of the file
	// Read contains the prefixes of the keys that the user may read, and Write those that it may read and write.
	Read  []string `json:"read"`
	Write []string `json:"write"`

	password string
}

// Read reads and checks a file, and the passwords that it refers to.
func Read(path string) (Users, error) {
	users, err := read(path)
	if err != nil {
		return nil, fmt.Errorf("--users-file %s: %w", path, err)
	}
	return users, nil
}

func read(path string) (Users, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var users Users
	if err := yaml.UnmarshalStrict(text, &users); err != nil {
		return nil, fmt.Errorf("%w; expected names of users, each with password-file, read and write", err)
	}
	if _, found := users[root]; !found {
		return nil, errors.New("the user root is missing: authentication cannot be enabled without it")
	}
	for _, name := range users.names() {
		u := users[name]
		switch {
		case name == "" || len(name) > mostNameBytes:
			return nil, fmt.Errorf("the name of a user must have 1 to %d bytes, and one has %d", mostNameBytes, len(name))
		case name == root && len(u.Read)+len(u.Write) > 0:
			return nil, errors.New("root may read and write all keys: remove its prefixes")
		case u.PasswordFile == "":
			return nil, fmt.Errorf("user %q has no password-file", name)
		case !filepath.IsAbs(u.PasswordFile):
			u.PasswordFile = filepath.Join(filepath.Dir(path), u.PasswordFile)
		}
		if u.password, err = readPassword(u.PasswordFile); err != nil {
			return nil, fmt.Errorf("the password of user %q: %w", name, err)
		}
		users[name] = u
	}
	return users, nil
}

// readPassword returns the content of a file, without what editors add: a byte order mark, and a line break at the end.
func readPassword(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	text = bytes.TrimRight(bytes.TrimPrefix(text, []byte("\ufeff")), "\r\n")
	if len(text) == 0 || len(text) > mostPasswordBytes {
		return "", fmt.Errorf("%s has %d bytes, and a password must have 1 to %d", path, len(text), mostPasswordBytes)
	}
	return string(text), nil
}

func (u Users) names() []string { return slices.Sorted(maps.Keys(u)) }

func (u Users) equal(other Users) bool {
	return maps.EqualFunc(u, other, func(a, b User) bool {
		return a.password == b.password && slices.Equal(a.Read, b.Read) && slices.Equal(a.Write, b.Write)
	})
}

// permissions returns one permission for each prefix.
func (u User) permissions() (all []*authpb.Permission) {
	for _, prefix := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(u.Read, u.Write)))) {
		p := &authpb.Permission{PermType: authpb.Permission_READ, Key: []byte(prefix), RangeEnd: keyrange.PrefixEnd([]byte(prefix))}
		if slices.Contains(u.Write, prefix) {
			p.PermType = authpb.Permission_READWRITE
		}
		if prefix == "" {
			p.Key = []byte{0} // all keys
		}
		all = append(all, p)
	}
	return all
}
