package printable

import (
	"io"
	"strings"
	"testing"
)

func TestEscapes(t *testing.T) {
	for text, want := range map[string]string{
		`größe "鍵" \x1b … ` + "\u00a0\ufffd": `größe "鍵" \x1b … ` + "\u00a0\ufffd",
		"m1\x1b[2J\r\a\x00\x7f":              `m1\x1b[2J\r\a\x00\x7f`,
		"a\u009b2J\u202eb\u2028":             `a\u009b2J\u202eb\u2028`,
		"\x9b\xc2":                           `\x9b\xc2`,
	} {
		if got := Line(text + "\n\t"); got != want+`\n\t` {
			t.Errorf("Line(%q) = %q, want %q", text, got, want)
		}
		var out strings.Builder
		n, err := io.WriteString(Writer(&out), text+"\n\t")
		if out.String() != want+"\n\t" || n != len(text)+2 || err != nil {
			t.Errorf("writing %q gave %q, %d, %v, want %q", text, &out, n, err, want)
		}
	}
}
