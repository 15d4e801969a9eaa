package localcluster

import (
	"net"
	"strconv"
	"testing"
)

// No other cluster can claim the block of a cluster that has not opened its ports yet.
func TestBlockIsClaimed(t *testing.T) {
	var plan Plan
	release, err := plan.ChoosePorts()
	base := plan.BasePort
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if base%blockSize != 0 {
		t.Skip("other clusters on this machine have claimed all blocks")
	}
	if l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(base+blockSize-1)); err == nil {
		l.Close()
		t.Errorf("the block at port %d is not claimed", base)
	}
}
