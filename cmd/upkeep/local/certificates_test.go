package local

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestProgramWithTLS checks that a cluster created with --tls keeps using TLS even if the flag is not repeated, and
// that the banner shows how to connect to it.
func TestProgramWithTLS(t *testing.T) {
	o := testOptions(t, 2)
	o.TLS = true
	once := func(args []string) string {
		cmd, out, keys := program(t, false, args...)
		out.await(t, "A cluster of 2", "Ctrl-C stops all")
		fmt.Fprintln(keys, "quit")
		if err := cmd.Wait(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return out.String()
	}
	files := o.Certificates()
	for i, shown := range []string{once(programArgs(o, "--tls")), once(programArgs(o))} {
		for _, want := range []string{
			"export ETCDCTL_ENDPOINTS=" + o.Specs()[0].ClientURL() + "," + o.Specs()[1].ClientURL(), "ETCDCTL_CACERT=" + files.Authority,
			"ETCDCTL_CERT=" + files.ClientCert, "ETCDCTL_KEY=" + files.ClientKey,
			`curl --cacert "$ETCDCTL_CACERT" --cert "$ETCDCTL_CERT" --key "$ETCDCTL_KEY" https://`,
		} {
			if !strings.Contains(shown, want) {
				t.Errorf("run %d does not show %s:\n%s", i, want, shown)
			}
		}
	}
	once(programArgs(o, "--fresh"))
	if _, err := os.Stat(filepath.Dir(files.Authority)); err == nil {
		t.Error("--fresh does not delete the certificates")
	}
}
