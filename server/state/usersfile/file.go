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
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
	"github.com/upkeep-kv/upkeep/internal/textfile"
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
	// Read contains the prefixes of the keys that the user may read, and Write those that it may read and write.
	Read, Write []string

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
	content, err := textfile.Read(path, textfile.Users)
	if err != nil {
		return nil, err
	}
	text, err := textfile.Decode(content)
	if err != nil {
		return nil, err
	}
	document, err := textfile.ParseYAML(text, func(name string) string { return name })
	switch {
	case err != nil:
		return nil, err
	case document.Kind != textfile.Mapping && document.Kind != textfile.Empty:
		return nil, fmt.Errorf("line %d: expected names of users, each with password-file, read and write", document.Line)
	case len(document.Duplicates) > 0:
		return nil, fmt.Errorf("line %d: %q is already set", document.Duplicates[0].Line, document.Duplicates[0].Text)
	case document.SecondDocument > 0:
		return nil, fmt.Errorf("line %d: a second YAML document begins: remove the ---", document.SecondDocument)
	}
	users := Users{}
	for _, name := range slices.Sorted(maps.Keys(document.Fields)) {
		if users[name], err = readUser(name, document.Fields[name], filepath.Dir(path)); err != nil {
			return nil, err
		}
	}
	if _, found := users[root]; !found {
		return nil, errors.New("the user root is missing: authentication cannot be enabled without it")
	}
	return users, nil
}

// readUser reads an entry of the file. The relative path of a password starts in dir.
func readUser(name string, entry textfile.Value, dir string) (u User, err error) {
	if name == "" || len(name) > mostNameBytes {
		return u, fmt.Errorf("line %d: the name of a user must have 1 to %d bytes, and this one has %d", entry.Line, mostNameBytes, len(name))
	}
	fields := map[string]textfile.Value{}
	for _, key := range slices.Sorted(maps.Keys(entry.Fields)) {
		field, value := strings.ReplaceAll(strings.ToLower(key), "_", "-"), entry.Fields[key]
		if field != "password-file" && field != "read" && field != "write" {
			return u, fmt.Errorf("line %d: unknown field %q: expected password-file, read or write", value.Line, key)
		}
		if _, twice := fields[field]; twice {
			return u, fmt.Errorf("line %d: %q is already set", value.Line, key)
		}
		fields[field] = value
	}
	if u.Read, err = readPrefixes(fields["read"]); err != nil {
		return u, err
	}
	if u.Write, err = readPrefixes(fields["write"]); err != nil {
		return u, err
	}
	file := fields["password-file"]
	switch {
	case name == root && len(u.Read)+len(u.Write) > 0:
		return u, fmt.Errorf("line %d: root may read and write all keys: remove its prefixes", entry.Line)
	case file.Text == "":
		return u, fmt.Errorf("line %d: user %q has no password-file", entry.Line, name)
	case !filepath.IsAbs(file.Text):
		file.Text = filepath.Join(dir, file.Text)
	}
	if u.password, err = readPassword(file.Text); err != nil {
		return u, fmt.Errorf("line %d: the password of user %q: %w", file.Line, name, err)
	}
	return u, nil
}

func readPrefixes(list textfile.Value) (prefixes []string, err error) {
	if list.Kind != textfile.List && list.Kind != textfile.Empty {
		return nil, fmt.Errorf("line %d: expected a list of prefixes, such as [/shop/, /prices/]", list.Line)
	}
	for _, item := range list.Items {
		if item.Kind != textfile.Scalar {
			return nil, fmt.Errorf("line %d: the list item is not a prefix: remove it, or write the prefix in quotes", item.Line)
		}
		prefixes = append(prefixes, item.Text)
	}
	return prefixes, nil
}

func readPassword(path string) (string, error) {
	content, err := textfile.Read(path, textfile.Settings)
	if err != nil {
		return "", err
	}
	text, err := textfile.Password(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	if len(text) == 0 || len(text) > mostPasswordBytes {
		return "", fmt.Errorf("%s has %d bytes, and a password must have 1 to %d", path, len(text), mostPasswordBytes)
	}
	return text, nil
}

// hasStraySpace reports whether the password has white space that an editor or a template has probably added.
func (u User) hasStraySpace() bool {
	return u.password != strings.TrimSpace(u.password) || strings.ContainsAny(u.password, "\r\n")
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
