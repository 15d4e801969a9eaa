package inspect

import "testing"

func TestText(t *testing.T) {
	for _, c := range []struct {
		bytes string
		size  int64
		want  string
	}{
		{"plain", 5, "plain"},
		{"with space", 10, "with space"},
		{"", 0, `""`},
		{" a", 2, `" a"`},
		{`"a"`, 3, `"\"a\""`},
		{"a\x1b[31m", 6, `"a\x1b[31m"`},
		{"a\nb", 3, `"a\nb"`},
		{"\xff\x00", 2, `"\xff\x00"`},
		{"grün", 5, "grün"},
		{"0123456789", 10, "0123456789"},
		{"0123456789ab", 12, "0123456789… (12 B)"},
		{"012345678ü", 2048, "012345678… (2.0 KiB)"},
		{"0123456€", 2048, "0123456€… (2.0 KiB)"},
		{"01234567€", 2048, "01234567… (2.0 KiB)"},
		{"0123", 2048, "0123… (2.0 KiB)"},
		{"<script>", 8, "<script>"},
		{"\u202eabc", 6, `"\u202eabc"`},
	} {
		if got := Text([]byte(c.bytes), c.size, 10); got != c.want {
			t.Errorf("%q of %d bytes: %s, want %s", c.bytes, c.size, got, c.want)
		}
	}
}
