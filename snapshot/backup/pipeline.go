package backup

import (
	"cmp"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/upkeep-kv/upkeep/backend/pace"
	"github.com/upkeep-kv/upkeep/internal/overlap"
)

// The data of a backup passes through up to three stages:
//
//	read, check and hash the content  →  compress  →  hash and store the result
//
// Compression needs as much CPU time as the other stages together, and the last one mostly waits for the store. So
// while requests leave a processor spare, each stage has its own goroutine. On a busy member, they take turns in one.
// BenchmarkIdleMember shows the gain, and so does the row modest of tests/e2e/bench under a light load.

// readBytes is the amount of data that a download reads at a time.
const readBytes = 256 << 10

// writePlain stores the content that write produces, and describes it in o.
func (o *Object) writePlain(store io.Writer, g *pace.Governor, write func(*checksum) error) error {
	storing := overlap.NewWriter(store, g.HasSpareProcessor)
	content := newChecksum(storing)
	err := cmp.Or(write(content), storing.Wait())
	o.describe(content, content)
	return err
}

// writeCompressed is like writePlain, but compresses the content.
func (o *Object) writeCompressed(store io.Writer, g *pace.Governor, write func(*checksum) error) error {
	stored := newChecksum(store)
	storing := overlap.NewWriter(stored, g.HasSpareProcessor)
	// zstd must start no goroutines of its own, because the processors are shared with requests.
	//
	// Its fastest level would save a third of the CPU time, but misses values that repeat megabytes apart, as they do
	// in a history. A backup of Kubernetes whose secrets get new labels is then more than twice as large.
	z, err := zstd.NewWriter(storing, zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(true))
	if err != nil {
		return err
	}
	compressing := overlap.NewWriter(z, g.HasSpareProcessor)
	content := newChecksum(compressing)
	err = cmp.Or(write(content), compressing.Wait(), z.Close(), storing.Wait()) // ends the stages in their order
	o.describe(stored, content)
	return err
}

func (o *Object) describe(stored, content *checksum) {
	o.SizeBytes, o.SHA256 = stored.size, stored.text()
	o.ContentBytes, o.ContentSHA256 = content.size, content.text()
}
