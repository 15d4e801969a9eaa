package usersfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func readText(t testing.TB, text string) (Users, error) {
	dir := t.TempDir()
	for name, content := range map[string]string{"users": text, "plain": " pass word ", "windows": "\ufeffsecret\r\n", "empty": "\n",
		"utf16": "\xff\xfep\x00w\x00\r\x00\n\x00", "unmarked": "p\x00w\x00", "truncated": "\xff\xfep\x00w",
		"latin1": "caf\xe9\n", "binary": "p\x81\x17", "long": strings.Repeat("p", 73)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Read(filepath.Join(dir, "users"))
}

const withRoot = "root: {password-file: plain}\n"

func TestPasswords(t *testing.T) {
	users, err := readText(t, "\ufeff"+withRoot+"a:\r\n  password-file: windows\r\n")
	if err != nil || users["root"].password != " pass word " || users["a"].password != "secret" {
		t.Errorf("%+v, %v", users, err)
	}
}

func TestEncodingsOfPasswords(t *testing.T) {
	for file, want := range map[string]string{"latin1": "caf\xe9", "binary": "p\x81\x17", "utf16": "pw"} {
		if users, err := readText(t, "root: {password-file: "+file+"}"); err != nil || users["root"].password != want {
			t.Errorf("%s: %q, %v", file, users["root"].password, err)
		}
	}
}

func TestValuesStayAsWritten(t *testing.T) {
	users, err := readText(t,
		"---\n"+withRoot+"no:\n  Password-File: utf16\n  read: [007, 1.10, on, '']\n  write:\n---\n")
	if u := users["no"]; err != nil || u.password != "pw" || strings.Join(u.Read, ",") != "007,1.10,on," || u.Write != nil {
		t.Errorf("%+v, %v", users, err)
	}
}

const withShop = withRoot + "shop:\n  password-file: plain\n"

var mistakes = map[string]string{
	"":                          "the user root is missing",
	"- root":                    "expected names of users",
	"root: {password: plain}":   `unknown field "password"`,
	withRoot + withRoot:         "already set",
	"root:":                     `user "root" has no password-file`,
	"root: {password-file: x}":  "no such file",
	withRoot + `"": {read: []}`: "the name of a user must have 1 to 1024 bytes",

	"root: {password-file: plain, read: [a]}": "root may read and write all keys",
	withRoot + "a: {password-file: empty}":    "has 0 bytes, and a password must have 1 to 72",
	withRoot + "a: {password-file: long}":     "has 73 bytes",

	withRoot + "a: {password-file: unmarked}":  "unmarked: the password contains a zero byte",
	withRoot + "a: {password-file: truncated}": "truncated: the password contains U+FFFD",
	withShop + "  read: [/a/,\u00a0/b/]":       "line 4 has a special space",
	withShop + "  read: [/caf\xe9/]":           "line 4: the text is neither UTF-8",

	withShop + "  write:\n  - /shop/\n  - # /cart/\n": "line 6: the list item is not a prefix",
	withShop + "  read: [~]":                          "line 4: the list item is not a prefix",
	withShop + "  read:\n  - |\n":                     "line 5: the list item is not a prefix",
	withShop + "  read: /a/, /b/":                     "line 4: expected a list",
	withShop + "  Read: [a]\n  read: [b]":             `line 5: "read" is already set`,
	withShop + "---\na: {password-file: plain}":       "line 4: a second YAML document",
}

func TestMistakes(t *testing.T) {
	for text, want := range mistakes {
		if _, err := readText(t, text); err == nil || !strings.Contains(err.Error(), want) || !strings.HasPrefix(err.Error(), "--users-file ") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
