package endpoints

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// A client that fails many times a second is logged only a few times a minute, and does not hide the failures of other hosts.
func TestRejectionsAreLimited(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		core, logged := observer.New(zap.WarnLevel)
		r := &rejections{logger: zap.New(core), kind: tlsconfig.Peer}
		reject := func(host byte, port int) {
			r.add(&net.TCPAddr{IP: net.IPv4(10, 0, 0, host), Port: port}, "", fmt.Errorf("failure at %d", port))
		}
		expect := func(lines int, last string, omitted any) {
			t.Helper()
			all := logged.TakeAll()
			if len(all) != lines {
				t.Fatalf("%d lines, want %d", len(all), lines)
			}
			e := all[lines-1]
			fields := e.ContextMap()
			if e.Message != "rejected connection on peer endpoint" || fields["remote-addr"] != last || fields["omitted-connections"] != omitted {
				t.Errorf("%s %v", e.Message, fields)
			}
		}
		for port := range 1000 {
			reject(1, port)
		}
		expect(rejectionsPerReason, "10.0.0.1:4", nil)
		reject(2, 1)
		expect(1, "10.0.0.2:1", int64(1000-rejectionsPerReason))
		r.add(&net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: 8}, "", errors.New("another failure"))
		expect(1, "10.0.0.1:8", nil)
		time.Sleep(reportInterval)
		reject(1, 7)
		expect(1, "10.0.0.1:7", nil)
		for host := range byte(250) {
			reject(host, 1)
		}
		expect(rejectionReasons+rejectionsPerReason, "10.0.0.104:1", nil)
	})
}

// Clients of Unix sockets have no host.
func TestRejectionOnUnixSocket(t *testing.T) {
	core, logged := observer.New(zap.WarnLevel)
	r := &rejections{logger: zap.New(core)}
	r.add(&net.UnixAddr{Net: "unix"}, "", errors.New("failure"))
	if logged.Len() != 1 {
		t.Errorf("%d lines", logged.Len())
	}
}
