package identity

import (
	"crypto/fips140"
	"os"
	"os/exec"
	"testing"
)

// The mode is fixed when a process starts, so the test runs itself again.
func TestIDsInFIPSMode(t *testing.T) {
	if fips140.Enforced() {
		ClusterID([]uint64{MemberID([]string{"http://m1:2380"}, "token", 0)})
		return
	}
	again := exec.Command(os.Args[0], "-test.run=^TestIDsInFIPSMode$")
	again.Env = append(os.Environ(), "GODEBUG=fips140=only")
	if out, err := again.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
