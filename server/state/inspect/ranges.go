package inspect

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/keyrange"
)

// shownKeyBytes is the maximum number of bytes that KeyText shows.
const shownKeyBytes = 200

// KeyText formats a key like Text. It also quotes keys that contain spaces or commas, because their end would be unclear in a list.
func KeyText[K string | []byte](key K) string {
	text := Text([]byte(key), int64(len(key)), shownKeyBytes)
	if len(key) <= shownKeyBytes && text[0] != '"' && strings.ContainsAny(text, " ,") {
		return strconv.Quote(text)
	}
	return text
}

// RangeText describes the keys that a request with this key and range end selects.
func RangeText(key, end []byte) string {
	switch {
	case len(end) == 0:
		return KeyText(key)
	case len(end) == 1 && end[0] == 0 && (len(key) == 0 || len(key) == 1 && key[0] == 0):
		return "all keys"
	case len(end) == 1 && end[0] == 0:
		return "from " + KeyText(key) + " on"
	case bytes.Equal(end, keyrange.PrefixEnd(key)):
		return "prefix " + KeyText(key)
	}
	return "[" + KeyText(key) + ", " + KeyText(end) + ")"
}
