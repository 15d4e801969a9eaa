//go:build unix

package snapshot

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestSaveIntoPipe checks that a snapshot can be saved into a pipe. If the source fails, the error must say that the
// pipe has received only a part.
func TestSaveIntoPipe(t *testing.T) {
	whole := withTrailer(database(5))
	pipe := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(pipe, 0o600))
	for _, c := range []struct {
		data []byte
		want string
	}{{whole, ""}, {whole[:5000], pipe + " has received only a part of the snapshot"}} {
		received := make(chan []byte)
		go func() {
			data, _ := os.ReadFile(pipe)
			received <- data
		}()
		_, err := Save(t.Context(), chunks(c.data, 1000, io.EOF), pipe, SaveOptions{})
		if got := <-received; !bytes.Equal(got, c.data) {
			t.Errorf("received %d bytes, want %d", len(got), len(c.data))
		}
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
	if info, err := os.Stat(pipe); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		t.Errorf("the pipe is now %v, %v", info, err)
	}
}
