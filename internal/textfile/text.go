// Package textfile reads the files that people write: the config file, the users file with its passwords, the list of
// machines, and labs. It accepts them in the forms in which editors, shells and templates save them, and it never
// changes the spelling of a value.
//
// An error about the content starts with the number of the line. The caller adds the name of the file.
package textfile

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text in the content of a file. A byte order mark selects UTF-16, and is not a part of the text.
func Decode(content []byte) (string, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	return string(text), err
}

// Lines splits a text at the line ends of Unix, Windows and old Macs.
func Lines(text string) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
}
