package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"
)

// policyFIFO is SCHED_FIFO; see sched(7).
const policyFIFO = 1

// reportStandstills prints the start and the duration of each standstill in nanoseconds.
func reportStandstills() error {
	debug.SetGCPercent(-1)
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return err
	}
	failed := make(chan error)
	for cpu, left := 0, allowed.Count(); left > 0; cpu++ {
		if allowed.IsSet(cpu) {
			left--
			go func() { failed <- reportStandstillsOf(cpu) }()
		}
	}
	return <-failed
}

// reportStandstillsOf reports the standstills of one processor. It returns only if there is an error.
func reportStandstillsOf(cpu int) error {
	runtime.LockOSThread()
	var only unix.CPUSet
	only.Set(cpu)
	if err := unix.SchedSetaffinity(0, &only); err != nil {
		return err
	}
	preferred := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: policyFIFO, Priority: 50}
	if err := unix.SchedSetAttr(0, preferred, 0); err != nil {
		return err
	}
	pause := unix.NsecToTimespec(watchPause.Nanoseconds())
	for {
		due := time.Now().Add(watchPause)
		_ = unix.Nanosleep(&pause, nil)
		if late := time.Since(due); late > shortestStandstill {
			fmt.Println(due.UnixNano(), late.Nanoseconds())
		}
	}
}
