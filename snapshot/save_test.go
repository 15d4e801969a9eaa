package snapshot

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

func database(pages int) []byte {
	return bytes.Repeat([]byte("0123456789abcdef"), pages*4096/16)
}

// chunks returns a Source that delivers the data in chunks of the given size, and then the given error. It reports the
// number of remaining bytes.
func chunks(data []byte, size int, end error) Source {
	return Source(func() ([]byte, uint64, error) {
		if len(data) == 0 {
			return nil, 0, end
		}
		chunk := data[:min(size, len(data))]
		data = data[len(chunk):]
		return chunk, uint64(len(data)), nil
	})
}

func TestSaveWithChunksOfAnySize(t *testing.T) {
	whole := withTrailer(database(5))
	for _, size := range []int{1, 31, 32, 33, 64, 4096, len(whole) - 1, len(whole)} {
		disk := testfs.NewMem()
		var seen []int64
		saved, err := Save(t.Context(), chunks(whole, size, io.EOF), "backup", SaveOptions{
			FS: disk, Progress: func(received, total int64) { seen = append(seen, received, total) },
		})
		if err != nil {
			t.Fatalf("chunks of %d: %v", size, err)
		}
		got, err := vfs.ReadFile(disk.CrashClone(0), "backup")
		if err != nil || !bytes.Equal(got, whole) {
			t.Errorf("chunks of %d: %d bytes are durable, %v", size, len(got), err)
		}
		if saved.Size != int64(len(whole)) || string(saved.SHA256[:]) != string(whole[len(whole)-32:]) {
			t.Errorf("chunks of %d: %+v", size, saved)
		}
		if n := len(seen); seen[0] != int64(min(size, len(whole))) || seen[n-2] != saved.Size {
			t.Errorf("chunks of %d: progress %v", size, seen)
		}
		if size < len(whole) && seen[1] != saved.Size {
			t.Errorf("chunks of %d: announced total %d", size, seen[1])
		}
	}
}

func TestSaveFromReader(t *testing.T) {
	whole := withTrailer(database(100))
	disk := testfs.NewMem()
	r := iotest.DataErrReader(bytes.NewReader(whole)) // returns the last bytes together with io.EOF
	if _, err := Save(t.Context(), FromReader(r), "backup", SaveOptions{FS: disk}); err != nil {
		t.Fatal(err)
	}
	if got, _ := vfs.ReadFile(disk, "backup"); !bytes.Equal(got, whole) {
		t.Errorf("%d bytes", len(got))
	}
}

// TestTwoSavesAtOnce checks that a snapshot is complete although another one is saved under the same name at the same
// time, as by two cron jobs that overlap.
func TestTwoSavesAtOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup")
	first, second := withTrailer(database(100)), withTrailer(database(50))
	rest, tried := chunks(first, 4096, io.EOF), false
	_, err := Save(t.Context(), Source(func() ([]byte, uint64, error) {
		chunk, remaining, err := rest()
		if remaining < uint64(len(first)/2) && !tried {
			tried = true
			_, err := Save(t.Context(), chunks(second, 4096, io.EOF), path, SaveOptions{})
			if err == nil || !strings.Contains(err.Error(), "another snapshot is being saved") {
				t.Errorf("the second save: %v", err)
			}
		}
		return chunk, remaining, err
	}), path, SaveOptions{})
	must(t, err)
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, first) {
		t.Errorf("%d bytes, want %d; %v", len(got), len(first), err)
	}
}

// TestSaveThatFails checks that after any error, an older file is unchanged and no other file remains.
func TestSaveThatFails(t *testing.T) {
	whole := withTrailer(database(5))
	broken := errors.New("broken")
	damaged := bytes.Clone(whole)
	damaged[5000] ^= 1
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	tests := map[string]struct {
		source Source
		ctx    context.Context
		fault  testfs.Op
		want   error
	}{
		"stream breaks":             {source: chunks(whole[:10000], 4096, broken), want: broken},
		"stream ends early":         {source: chunks(whole[:10000], 4096, io.EOF), want: ErrIncomplete},
		"stream ends before hash":   {source: chunks(whole[:5*4096], 4096, io.EOF), want: ErrIncomplete},
		"stream cut like a trailer": {source: chunks(whole[:4096+32], 4096, io.EOF), want: ErrHashMismatch},
		"empty stream":              {source: chunks(nil, 1, io.EOF), want: ErrIncomplete},
		"a bit flipped":             {source: chunks(damaged, 4096, io.EOF), want: ErrHashMismatch},
		"cancelled":                 {source: chunks(whole, 4096, io.EOF), ctx: cancelled, want: context.Canceled},
		"cannot write":              {source: chunks(whole, 4096, io.EOF), fault: testfs.OpWrite, want: fs.ErrInvalid},
		"cannot sync":               {source: chunks(whole, 4096, io.EOF), fault: testfs.OpSync, want: fs.ErrInvalid},
		"cannot rename":             {source: chunks(whole, 4096, io.EOF), fault: testfs.OpRename, want: fs.ErrInvalid},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			disk := testfs.NewMem()
			old, _ := disk.Create("backup")
			old.Write([]byte("old"))
			old.Close()
			faulty := testfs.NewFaulty(disk)
			if test.fault != 0 {
				faulty.Inject(testfs.Rule{Ops: test.fault, Err: fs.ErrInvalid})
			}
			ctx := test.ctx
			if ctx == nil {
				ctx = t.Context()
			}
			if _, err := Save(ctx, test.source, "backup", SaveOptions{FS: faulty}); !errors.Is(err, test.want) {
				t.Errorf("%v, want %v", err, test.want)
			}
			if got, _ := vfs.ReadFile(disk, "backup"); string(got) != "old" {
				t.Errorf("the older file now has %d bytes", len(got))
			}
			if entries, _ := disk.ReadDir("."); len(entries) != 1 {
				t.Errorf("files remain: %v", entries)
			}
		})
	}
}

type memoryImage struct {
	data []byte
	size int64
}

func (i memoryImage) Size() int64 { return i.size }

func (i memoryImage) WriteTo(w io.Writer) (int64, error) {
	for part := range slices.Chunk(i.data, 3000) {
		if _, err := w.Write(part); err != nil {
			return 0, err
		}
	}
	return int64(len(i.data)), nil
}

func TestSaveImage(t *testing.T) {
	data := database(3)
	disk := testfs.NewMem()
	var last [2]int64
	saved, err := SaveImage(t.Context(), memoryImage{data, int64(len(data))}, "backup", SaveOptions{
		FS: disk, Progress: func(received, total int64) { last = [2]int64{received, total} },
	})
	must(t, err)
	got, _ := vfs.ReadFile(disk.CrashClone(0), "backup")
	if !bytes.Equal(got, withTrailer(data)) || saved.Size != int64(len(got)) || last != [2]int64{saved.Size, saved.Size} {
		t.Errorf("%d bytes, %+v, progress %v", len(got), saved, last)
	}
	if _, err := SaveImage(t.Context(), memoryImage{data, int64(len(data)) + 1}, "short", SaveOptions{FS: disk}); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
	if entries, _ := disk.ReadDir("."); len(entries) != 1 {
		t.Errorf("files remain: %v", entries)
	}
}
