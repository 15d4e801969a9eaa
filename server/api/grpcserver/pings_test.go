package grpcserver

import (
	"strings"
	"testing"
	"time"
)

func TestMeasuringPingsWait(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.WritePing(false, measuringPing)
		w.WritePing(false, [8]byte{})
		w.expect(t, "ack") // only for the other ping
		time.Sleep(ackDelay - 1)
		w.expect(t, "")
		time.Sleep(time.Nanosecond)
		w.expect(t, "ack")

		// The delay ends when so much was sent that the window of the client may have to grow.
		w.call(1, "Echo", growBytes/3)
		w.take()
		w.WritePing(false, measuringPing)
		w.call(3, "Echo", growBytes/3)
		if got := w.take(); strings.Contains(got, "ack") {
			t.Errorf("after little data: %s", got)
		}
		w.call(5, "Echo", growBytes/3)
		if got := w.take(); strings.Count(got, "ack") != 1 {
			t.Errorf("after much data: %s", got)
		}
		time.Sleep(ackDelay)
		w.expect(t, "")
	})
}

func TestEarlyPings(t *testing.T) {
	const interval = 5 * time.Second
	for _, test := range []struct {
		name         string
		call, answer bool // whether a call is open, and whether the client gets a response between two pings
		pause        time.Duration
		allowed      bool
	}{
		{"often enough", true, false, interval, true},
		{"too often", true, false, interval - 1, false},
		{"after responses", false, true, 0, true},
		{"without a call", false, false, time.Hour, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			withServer(t, Config{MinPingInterval: interval}, func(t *testing.T, h *harness) {
				w := h.wire()
				if test.call {
					w.call(1, "Wait", 1)
				}
				for i := range uint32(maxEarlyPings + 2) {
					time.Sleep(test.pause)
					if test.answer {
						w.call(2*i+3, "Echo", 1)
						w.take()
					}
					w.WritePing(false, [8]byte{})
					if got := w.take(); strings.Contains(got, "ENHANCE_YOUR_CALM") != (!test.allowed && i > maxEarlyPings) {
						t.Errorf("ping %d: %s", i, got)
					}
				}
			})
		})
	}
}

func TestIdleClients(t *testing.T) {
	withServer(t, Config{IdleTime: time.Minute, PingTimeout: time.Second}, func(t *testing.T, h *harness) {
		w := h.wire()
		time.Sleep(time.Minute / 2)
		w.call(1, "Wait", 1)
		time.Sleep(time.Minute - 1)
		w.expect(t, "")
		time.Sleep(time.Nanosecond)
		w.expect(t, "ping")
		w.WritePing(true, idlePing)
		time.Sleep(time.Minute)
		w.expect(t, "ping")
		time.Sleep(time.Second)
		w.expect(t, "closed")
	})
}
