package tcpport_test

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/tests/ports"
)

// On Linux, this test needs tests/laptop.sh to show a difference from Listen.
func TestListenAlone(t *testing.T) {
	for first, second := range map[string]string{"0.0.0.0:": "127.0.0.1:", "127.0.0.1:": "0.0.0.0:"} {
		port := fmt.Sprint(ports.Free(t, 1)[0])
		other, err := tcpport.ListenAlone("tcp", first+port)
		if err != nil {
			t.Fatal(err)
		}
		_, err = tcpport.ListenAlone("tcp", second+port)
		other.Close()
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatalf("%s beside %s: %v", second+port, first+port, err)
		}
		l, err := tcpport.ListenAlone("tcp", second+port)
		if err != nil {
			t.Fatalf("after the other server has ended: %v", err)
		}
		l.Close()
	}
}
