// Package textfile reads the files that people write or copy: the config file, the users file with its passwords, the
// list of machines, tokens, certificates, and labs. They are in UTF-8, or in UTF-16 with a byte order mark, and their
// lines end with LF or CRLF. The package guesses and repairs nothing: it refuses a file that could be misread.
//
// [Read] returns the bytes of a file. [Decode] turns them into text, and [ToUTF8] does the same for a file that may
// also be binary. [Watched] is for files that are read again.
//
// An error about the content starts with the number of the line. The caller adds the name of the file.
package textfile

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ToUTF8 removes a byte order mark, and converts UTF-16 if the mark says so. Invalid UTF-16 becomes U+FFFD. Other
// content remains as it is, such as random bytes, DER, or UTF-16 without a mark.
func ToUTF8(content []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), content) // it replaces instead of failing
	return text
}

var errEncoding = errors.New("the text is neither UTF-8 nor valid UTF-16 with a byte order mark: save it as UTF-8")

// Decode returns the text in the content of a file.
func Decode(content []byte) (string, error) {
	text, isUTF8 := string(ToUTF8(content)), utf8.Valid(content)
	for i, line := range Lines(text) {
		switch {
		case strings.Contains(line, "\x00"), !isUTF8 && strings.ContainsRune(line, utf8.RuneError):
			return "", fmt.Errorf("line %d: %w", i+1, errEncoding)
		case strings.Contains(line, "\r"): // a comment would hide the lines after it
			return "", fmt.Errorf("line %d ends with only a carriage return: save the file with LF or CRLF", i+1)
		}
	}
	return text, nil
}

// Lines returns the lines of a text without their ends.
func Lines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimRight(line, "\r\n"))
	}
	return lines
}

// Password returns the content of a file without the line break at its end. Unlike Decode, it keeps bytes that are not
// UTF-8, because a password may be random bytes.
func Password(content []byte) (string, error) {
	password := strings.TrimRight(string(ToUTF8(content)), "\r\n")
	return password, CheckPassword(password)
}

// CheckPassword returns an error if a password has the traces of a wrong encoding. Its owner could not log in with it.
func CheckPassword(password string) error {
	for _, trace := range []struct{ text, name string }{
		{"\x00", "a zero byte, as in UTF-16 without a byte order mark"},
		{"\ufffd", "U+FFFD, as in truncated or invalid UTF-16"},
		{"\ufeff", "a surplus byte order mark"},
	} {
		if strings.Contains(password, trace.text) {
			return fmt.Errorf("the password contains %s: write it again in UTF-8", trace.name)
		}
	}
	return nil
}
