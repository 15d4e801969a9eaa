package links

import (
	"net"
	"testing"
)

// TestInode checks that a socket is found both with and without the kernel's socket diagnostics.
func TestInode(t *testing.T) {
	dialer, accepted := connected(t)
	local, remote := dialer.LocalAddr().(*net.TCPAddr).Port, accepted.LocalAddr().(*net.TCPAddr).Port
	n := New()
	defer n.Close()
	found, listed := n.inodeOf(local, remote), inTable(local, remote).inode
	if listed == "" || found != listed {
		t.Errorf("the inode is %q in the table, but inodeOf returns %q", listed, found)
	}
	if diagnose(local, local).inode != "" || inTable(local, local).inode != "" {
		t.Error("found an inode for a socket that does not exist")
	}
}

// The kernel attributes a closed socket to root.
func TestClosedSocketHasNoUser(t *testing.T) {
	dialer, accepted := connected(t)
	open := FromThisUser(accepted)
	dialer.Close()
	if closed := FromThisUser(accepted); !open || closed {
		t.Errorf("from this user: %v while open, %v after the end", open, closed)
	}
}
