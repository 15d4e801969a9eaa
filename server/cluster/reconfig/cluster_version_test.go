package reconfig

import (
	"testing"
)

// The leader ends a downgrade when all members that run etcd have the target version.
func TestIsDowngraded(t *testing.T) {
	for _, c := range []struct {
		etcds []string
		known bool
		want  bool
	}{
		{[]string{"3.6.0", "3.6.0"}, true, true},
		{[]string{"3.6.0", "3.7.0"}, true, false},
		{[]string{"3.6.0"}, false, false},
		{nil, true, false},
	} {
		if got := isDowngraded("3.6.0", c.etcds, c.known); got != c.want {
			t.Errorf("isDowngraded with versions %v, known %v, is %v", c.etcds, c.known, got)
		}
	}
}

func TestVersionBesideEtcd(t *testing.T) {
	for _, c := range []struct{ version, etcd, want string }{
		{"", "3.5.0", "3.5.0"},
		{"3.5.0", "3.5.0", "3.5.0"},
		{"3.5.0", "3.7.0", "3.6.0"},
		{"", "3.8.0", "3.7.0"},
		{"3.5.0", "3.8.0", "3.6.0"},
		{"3.7.0", "3.8.0", "3.7.0"},
		{"3.7.0", "3.10.0", "3.7.0"},
	} {
		if got := besideEtcd(c.version, c.etcd, "3.7.0"); got != c.want {
			t.Errorf("%q beside etcd %s becomes %s, want %s", c.version, c.etcd, got, c.want)
		}
	}
}
