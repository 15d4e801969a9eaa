package vfs

import (
	"os/exec"
	"strconv"
	"strings"
)

// Holder returns the first process that lsof lists for the given arguments, which select an open
// file or socket. lsof is part of macOS. If no process is found, Holder returns 0 and "".
func Holder(arguments ...string) (pid int, command string) {
	// The output has one field per line: "p" and the process ID, "c" and the command, "f" and a descriptor.
	fields, _ := exec.Command("/usr/sbin/lsof", append([]string{"-nP", "-F", "pc"}, arguments...)...).Output()
	for line := range strings.Lines(string(fields)) {
		switch value := strings.TrimSpace(line[1:]); {
		case line[0] == 'p' && pid == 0:
			pid, _ = strconv.Atoi(value)
		case line[0] == 'c':
			return pid, value
		}
	}
	return pid, ""
}
