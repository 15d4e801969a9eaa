package keyrange

import "testing"

func TestPrefixEnd(t *testing.T) {
	for prefix, want := range map[string]string{"a/": "a0", "a\xff\xff": "b", "\x00": "\x01", "\xff": "\x00", "": "\x00"} {
		given := []byte(prefix)
		if got := PrefixEnd(given); string(got) != want || string(given) != prefix {
			t.Errorf("PrefixEnd(%q) = %q, want %q; the argument is %q afterwards", prefix, got, want, given)
		}
	}
}
