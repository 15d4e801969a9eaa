// Package textfile reads the files that people write: the config file, the users file with its passwords, the list of
// machines, and labs. It accepts them in the forms in which editors, shells and templates save them, and it never
// changes the spelling of a value.
//
// An error about the content starts with the number of the line. The caller adds the name of the file.
package textfile

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode returns the text in the content of a file, which is UTF-8 or UTF-16, with or without a byte order mark.
func Decode(content []byte) (string, error) {
	// Without a byte order mark, UTF-16 is recognized by its first character, which must be in ASCII or Latin-1.
	var unmarked transform.Transformer = transform.Nop
	if len(content) >= 2 && content[0] == 0 {
		unmarked = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder()
	} else if len(content) >= 2 && content[1] == 0 {
		unmarked = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder()
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(unmarked), content)
	if err != nil {
		return "", err
	}
	wasUTF8 := bytes.HasSuffix(content, text)
	for i, line := range Lines(string(text)) {
		// The decoder of UTF-16 replaces invalid input, such as a line that a shell has appended in UTF-8.
		if !utf8.ValidString(line) || strings.ContainsRune(line, 0) || !wasUTF8 && strings.ContainsRune(line, utf8.RuneError) {
			return "", fmt.Errorf("line %d: the file is not UTF-8: save it in this encoding", i+1)
		}
	}
	return strings.TrimLeft(string(text), "\ufeff"), nil
}

// Lines splits a text at the line ends of Unix, Windows and old Macs.
func Lines(text string) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
}
