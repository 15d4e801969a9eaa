package vfs

import (
	"fmt"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// A host reads the files of a container from the directory below its overlay.
func TestRemovalSparesReadersBelowAnOverlay(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil { // dir may itself be on an overlay
		t.Skipf("the test needs permission to mount a file system: %v", err)
	}
	defer func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) }()
	for _, name := range []string{"/lower", "/upper", "/work", "/merged"} {
		must(t, os.Mkdir(dir+name, 0o700))
	}
	layers := fmt.Sprintf("lowerdir=%s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)
	if err := unix.Mount("overlay", dir+"/merged", "overlay", 0, layers); err != nil {
		t.Skipf("the test needs overlayfs: %v", err)
	}
	must(t, os.WriteFile(dir+"/merged/f", make([]byte, 2*shrinkBytes), 0o600))
	f, err := os.Open(dir + "/upper/f")
	must(t, err)
	defer f.Close()
	must(t, RemoveGradually(OS{}, dir+"/merged/f"))
	if n, err := io.Copy(io.Discard, f); n != 2*shrinkBytes {
		t.Errorf("the reader gets %d bytes: %v", n, err)
	}
}
