package endpoints

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"time"
	"unicode"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
)

const (
	// rejectionsPerReason is the number of connections that are logged within a reportInterval if one host is rejected again and again for the
	// same reason. A client whose certificate is wrong may try again many times a second, and must not hide the log lines about others.
	rejectionsPerReason = 5
	// rejectionReasons is the number of pairs of host and reason that are counted separately within a reportInterval. All others count as one.
	rejectionReasons = 100
)

// rejections logs the connections to one port whose TLS handshake failed.
type rejections struct {
	logger *zap.Logger
	kind   tlsconfig.Kind

	mu struct {
		sync.Mutex
		since   time.Time      // start of the current reportInterval
		reasons map[string]int // rejected connections since then, by host and reason
		omitted int            // rejected connections since the last log line
	}
}

func (r *rejections) add(remote net.Addr, serverName string, err error) {
	host, _, splitErr := net.SplitHostPort(remote.String())
	if splitErr != nil {
		host = remote.String() // a Unix socket
	}
	reason := host + ": " + withoutDigits(err.Error()) // the error for an expired certificate contains the current time
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.mu.since) >= reportInterval {
		r.mu.since, r.mu.reasons = now, map[string]int{}
	}
	if len(r.mu.reasons) >= rejectionReasons && r.mu.reasons[reason] == 0 {
		reason = ""
	}
	if r.mu.reasons[reason]++; r.mu.reasons[reason] > rejectionsPerReason {
		r.mu.omitted++
		return
	}
	fields := []zap.Field{zap.Stringer("remote-addr", remote), zap.String("server-name", serverName), zap.Error(err)}
	if r.mu.omitted > 0 {
		fields = append(fields, zap.Int("omitted-connections", r.mu.omitted))
		r.mu.omitted = 0
	}
	r.logger.Warn(fmt.Sprintf("rejected connection on %s endpoint", r.kind), fields...) // this log line is etcd's
}

func withoutDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return -1
		}
		return r
	}, text)
}
