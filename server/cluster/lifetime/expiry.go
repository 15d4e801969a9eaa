package lifetime

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

const (
	// A certificate causes a warning for its last expiryNotice, or for the last 1/expiryShare of its life if that is
	// shorter. Tools that renew certificates usually do so when a third is left.
	expiryNotice = 30 * 24 * time.Hour
	expiryShare  = 6
	// expiryPoll is how often the files are read, and expiryReminder how often the log repeats a warning.
	expiryPoll     = 10 * time.Second
	expiryReminder = 24 * time.Hour
)

// Expiry warns before a certificate of the member expires. Only Watch reads files, so a disk that hangs delays neither
// the status nor the metrics.
type Expiry struct {
	Member string
	Read   func() []tlsconfig.UsedCertificate
	Now    func() time.Time
	Logger *zap.Logger

	used atomic.Pointer[[]tlsconfig.UsedCertificate] // the last result of Read
}

// Watch follows the certificates and logs the warnings, until ctx ends.
func (e *Expiry) Watch(ctx context.Context) {
	logged := map[string]time.Time{}
	for used := e.Read(); len(used) > 0; used = e.Read() {
		e.used.Store(new(used))
		current := map[string]time.Time{}
		for _, warning := range e.Warnings() {
			if current[warning] = logged[warning]; time.Since(logged[warning]) >= expiryReminder {
				e.Logger.Warn("a certificate expires soon or has expired", zap.String("problem", warning))
				current[warning] = time.Now()
			}
		}
		logged = current
		if routine.Sleep(ctx, expiryPoll) != nil {
			return
		}
	}
}

// Warnings returns a line with a remedy for each certificate that expires soon or has expired.
func (e *Expiry) Warnings() (lines []string) {
	for _, c := range e.certificates() {
		left := c.NotAfter.Sub(e.Now())
		if left > min(expiryNotice, c.NotAfter.Sub(c.NotBefore)/expiryShare) {
			continue
		}
		verb, remedy := "expires", "renew it, because new connections need it; the member needs no restart"
		if left < 0 {
			verb = "expired"
		}
		if c.Auto {
			remedy = "delete this file and restart the member, which then creates a new one"
		}
		line := fmt.Sprintf("the certificate %q in %s on %s %s at %s UTC: %s",
			c.Subject, c.File, e.Member, verb, c.NotAfter.UTC().Format(time.DateTime), remedy)
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}

// SecondsLeft returns the time until the first certificate expires. It is +Inf if there is none.
func (e *Expiry) SecondsLeft() float64 {
	left := math.Inf(1)
	for _, c := range e.certificates() {
		left = min(left, c.NotAfter.Sub(e.Now()).Seconds())
	}
	return left
}

func (e *Expiry) certificates() []tlsconfig.UsedCertificate {
	if used := e.used.Load(); used != nil {
		return *used
	}
	return nil
}
