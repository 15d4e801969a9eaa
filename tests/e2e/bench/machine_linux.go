package main

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// system returns the name and release of the kernel, and the size of the memory.
func system() (kernel string, memoryBytes uint64, err error) {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return "", 0, err
	}
	var memory unix.Sysinfo_t
	if err := unix.Sysinfo(&memory); err != nil {
		return "", 0, err
	}
	kernel = unix.ByteSliceToString(name.Sysname[:]) + " " + unix.ByteSliceToString(name.Release[:])
	return kernel, uint64(memory.Totalram) * uint64(memory.Unit), nil
}

// preference returns the number of nice levels by which the priority of this process is above normal. With a higher
// priority, the clients in this process rarely wait for a processor. Such waits would count as latency of the servers.
func preference() int {
	const normalPriority = 20 // the system call returns an inverted nice value, in which 20 is normal
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, 0)
	if err != nil {
		return 0
	}
	return max(0, priority-normalPriority)
}

func fileSystem(dir string) string {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return "unknown"
	}
	names := map[int64]string{
		unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs", unix.BTRFS_SUPER_MAGIC: "btrfs",
		unix.TMPFS_MAGIC: "tmpfs", unix.OVERLAYFS_SUPER_MAGIC: "overlayfs", 0x2fc12fc1: "zfs",
	}
	if name, ok := names[int64(stat.Type)]; ok {
		return name
	}
	return fmt.Sprintf("file system %#x", stat.Type)
}

// writeAll writes all modified data to the disks.
func writeAll() { unix.Sync() }
