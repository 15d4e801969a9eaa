package etcdrelease

import (
	"strings"
	"testing"
)

func TestOlderRules(t *testing.T) {
	for version, want := range map[string]string{
		"3.5.0": "3.5.30", "3.5.29": "3.5.30", "3.6.0-rc.1": "3.6.11", "3.6.10": "3.6.11",
		"3.5.30": "", "3.6.11": "", "3.7.0": "", "": "",
	} {
		if got := OlderRules("m1", version); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("etcd %s: %q", version, got)
		}
	}
}
