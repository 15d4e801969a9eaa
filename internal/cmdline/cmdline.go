// Package cmdline owns the commands in messages. An operator pastes them, so each must do what its message says.
//
// A message has each command between backquotes, on one line. A fixed one is a part of the string. If it has a name, a
// path or any other text, [Ctl] builds it, which keeps this text one word:
//
//	cmdline.Ctl("snapshot status", "/mnt/my backup") // `upkeepctl snapshot status '/mnt/my backup'`
//
// The author of a message does not know how its reader connects. Only upkeepctl does, and it adds these flags to each
// command that it prints; see [Connection]. Logs and JSON have the commands without them.
//
// TestCommandsInMessages in cmd/upkeepctl/command finds the commands in the source code, and checks these rules.
package cmdline

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/printable"
	"github.com/upkeep-kv/upkeep/internal/shellword"
)

// Pattern is a regular expression for a command in a message, including its backquotes.
const Pattern = "`(?:upkeepctl|etcdctl) [^`\n]*`"

// Ctl returns a command of upkeepctl in backquotes. command is fixed text, and each argument becomes one word.
func Ctl(command string, arguments ...string) string {
	for _, argument := range arguments {
		command += " " + Word(argument)
	}
	return "`upkeepctl " + command + "`"
}

// Member returns the argument that selects a member. This is its ID if the name is empty, or would pass for a flag.
func Member(name string, id uint64) string {
	if name == "" || name[0] == '-' {
		return strconv.FormatUint(id, 16)
	}
	return name
}

var flagName = regexp.MustCompile(`^--[a-z-]+=`)

// Word returns text as one word of a shell. Of --name=value, it quotes only the value.
//
// A message can neither have a backquote within a command, nor characters that a terminal does not show. Text with
// these gets the quotes $'…' of POSIX.1-2024, bash and zsh, and octal escapes.
func Word(text string) string {
	name := flagName.FindString(text)
	text = text[len(name):]
	if printable.Line(text) == text && !strings.Contains(text, "`") {
		return name + shellword.Quote(text)
	}
	var escaped strings.Builder
	for _, b := range []byte(text) {
		if b < ' ' || b > '~' || strings.IndexByte("`'\\", b) >= 0 {
			fmt.Fprintf(&escaped, `\%03o`, b)
		} else {
			escaped.WriteByte(b)
		}
	}
	return name + "$'" + escaped.String() + "'"
}
