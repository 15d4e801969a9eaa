// Package cmdline owns the commands in messages. An operator pastes them, so each must do what its message says.
//
// A message has each command between backquotes, on one line. [Ctl] builds it, and keeps each name or path one word:
//
//	cmdline.Ctl("snapshot status", "/mnt/my backup") // `upkeepctl snapshot status '/mnt/my backup'`
//
// Scripts that Upkeep writes or prints quote their words with [ShellWord].
//
// The author of a message does not know how its reader connects. Only upkeepctl does, and it adds these flags to the
// commands that it prints; see [Connection]. Messages also contain users' text, such as the name of a key, which may
// read like a command. So Ctl marks a command that needs a cluster, and only marked commands get the flags. Users' text
// enters a message through [Quote] or [Text], and then neither has a mark nor looks like a command.
//
// The mark is a part of the string, so that it survives wrapped errors, calls between members, and the replicated
// schedule. Members remove it from their logs, and from the responses to all clients but upkeepctl; see [Plain].
// A command that is only ever logged needs no mark, and may be a part of a string.
//
// TestCommandsInMessages in cmd/upkeepctl/command finds the commands in the source code, and checks these rules.
package cmdline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/printable"
)

// program begins each command.
const program = "upkeepctl "

// Ctl returns a command of upkeepctl in backquotes. command is fixed text, and each argument becomes one word.
func Ctl(command string, arguments ...string) string {
	for _, argument := range arguments {
		command += " " + Word(argument)
	}
	command = program + command
	if !needsCluster(wordsOf(command)) {
		return "`" + command + "`"
	}
	return "`" + command + "`" + mark
}

// Quote returns users' text in double quotes, with the escapes of Go. Use it where each byte matters, as in a key.
func Quote(text string) string { return strings.ReplaceAll(strconv.Quote(text), "`", `\x60`) }

// Text returns users' prose, such as a reason, with apostrophes in place of its backquotes.
func Text(text string) string { return strings.ReplaceAll(text, "`", "'") }

// Member returns the argument that selects a member. This is its ID if the name is empty, or would pass for a flag.
func Member(name string, id uint64) string {
	if name == "" || name[0] == '-' {
		return strconv.FormatUint(id, 16)
	}
	return name
}

var flagName = lazyregexp.New(`^--[a-z-]+=`)

// Word returns text as one word of a shell. Of --name=value, it quotes only the value.
//
// A message can neither have a backquote within a command, nor characters that a terminal does not show. Text with
// these gets the quotes $'…' of POSIX.1-2024, bash and zsh, and octal escapes.
func Word(text string) string {
	name := flagName.FindString(text)
	text = text[len(name):]
	if printable.Line(text) == text && !strings.Contains(text, "`") {
		return name + ShellWord(text)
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
