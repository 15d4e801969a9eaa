package lifetime

import (
	"crypto/x509"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestExpiry(t *testing.T) {
	const day = 24 * time.Hour
	for life, notice := range map[time.Duration]time.Duration{365 * day: 30 * day, 90 * day: 15 * day, day: day / 6} {
		virtual.Test(t, func(t *testing.T) {
			end := time.Now().Add(notice + time.Minute)
			used := tlsconfig.UsedCertificate{Certificate: &x509.Certificate{NotBefore: end.Add(-life), NotAfter: end}}
			core, log := observer.New(zap.WarnLevel)
			e := &Expiry{Now: time.Now, Logger: zap.New(core)}
			e.Read = func() []tlsconfig.UsedCertificate { return []tlsconfig.UsedCertificate{used, used} }
			var watching sync.WaitGroup
			watching.Go(func() { e.Watch(t.Context()) })
			t.Cleanup(watching.Wait)
			// The second line in the log is the daily reminder, or says that the certificate has expired.
			for lines, pause := range []time.Duration{time.Minute - time.Second, time.Hour, day} {
				time.Sleep(pause)
				warnings, left := e.Warnings(), time.Until(end).Seconds()
				if len(warnings) != min(lines, 1) || log.Len() != lines || e.SecondsLeft() != left ||
					strings.Contains(strings.Join(warnings, ""), "expired") != (left < 0) {
					t.Errorf("%v s of %v are left: %q, and %d lines in the log", left, life, warnings, log.Len())
				}
			}
		})
	}
}
