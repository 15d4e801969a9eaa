package main

import (
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// A member is ready when it serves clients, which requires a majority of the members. systemd would end it after 90 seconds without one
// (TimeoutStartSec=), although it works, and the other members need it for their majority. So the member extends this timeout for as long as
// it starts.
const (
	startExtension = time.Minute
	extendInterval = 5 * time.Second // a start that is faster reports nothing but READY=1
)

// report informs the service manager about a member, until ended is closed. It receives the member from opened when the data directory is
// open. When stopping is closed, it stops extending the timeout: the member must then end in time.
func (p program) report(opened <-chan member, stopping, ended <-chan struct{}) {
	extend := time.NewTicker(extendInterval)
	defer extend.Stop()
	var alive <-chan time.Time
	if p.watchdog > 0 {
		ticker := time.NewTicker(p.watchdog / 3)
		defer ticker.Stop()
		alive = ticker.C
	}
	var ready <-chan struct{}
	status, shown := "Opening the data directory", false
	for {
		select {
		case m := <-opened:
			ready, status = m.Ready(), "Waiting for quorum"
		case <-extend.C:
			p.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\nSTATUS=%s", startExtension.Microseconds(), status))
			shown = true
		case <-ready:
			if shown {
				p.notify("STATUS=") // removes the text
			}
			p.notify("READY=1")
			ready = nil
			extend.Stop()
		case <-alive:
			p.notify("WATCHDOG=1")
		case <-stopping:
			opened, ready, stopping = nil, nil, nil
			extend.Stop()
		case <-ended:
			return
		}
	}
}

// notifySystemd reports a state to systemd if systemd started this program as a service of type notify.
func notifySystemd(state string) {
	_, _ = daemon.SdNotify(false, state) // an error does not prevent the member from serving
}

// watchdogInterval returns the value of WatchdogSec= in the systemd unit of this process, or 0 if it is not set.
func watchdogInterval() time.Duration {
	interval, _ := daemon.SdWatchdogEnabled(false) // an invalid value is not from systemd
	return interval
}
