package tcpport_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/tests/support/ports"
)

// On Linux, this test needs tests/laptop.sh to show a difference from Listen.
func TestListenAlone(t *testing.T) {
	port := fmt.Sprint(":", ports.Free(t, 1)[0])
	for range 2 { // the port is free again after the other server has ended
		other, err := tcpport.ListenAlone("tcp", "127.0.0.1"+port)
		if err != nil {
			t.Fatal(err)
		}
		for _, host := range []string{"0.0.0.0", "127.0.0.1"} {
			if _, err := tcpport.ListenAlone("tcp", host+port); !errors.Is(err, syscall.EADDRINUSE) {
				t.Errorf("%s beside %s: %v", host+port, other.Addr(), err)
			}
		}
		other.Close()
	}
}
