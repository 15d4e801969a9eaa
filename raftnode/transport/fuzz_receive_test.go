package transport

import (
	"bytes"
	"testing"

	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// FuzzSnapshotChunks receives arbitrary chunks. If a file is accepted, it must have the size and the checksum that the last stream
// announced.
//
// In the input, each chunk is preceded by its length, in two bytes. A chunk with a header begins a new stream.
func FuzzSnapshotChunks(f *testing.F) {
	frames := func(chunks ...*peerpb.SnapshotChunk) (all []byte) {
		for _, c := range chunks {
			data, err := c.MarshalVT()
			if err != nil {
				f.Fatal(err)
			}
			all = append(append(all, byte(len(data)>>8), byte(len(data))), data...)
		}
		return all
	}
	whole := newChecksum()
	whole.Write([]byte("database"))
	sum := whole.Sum(nil)
	header := &peerpb.SnapshotHeader{Id: "a", SizeBytes: 8}
	f.Add(frames(&peerpb.SnapshotChunk{Header: header, Data: []byte("data")},
		&peerpb.SnapshotChunk{Offset: 4, Data: []byte("base"), Xxh64: sum}))
	f.Add(frames(&peerpb.SnapshotChunk{Header: header, Data: []byte("data")}, &peerpb.SnapshotChunk{
		Header: header, Offset: 4, Data: []byte("base"), Xxh64: sum,
	}))
	f.Add(frames(&peerpb.SnapshotChunk{Header: header, Data: []byte("data")},
		&peerpb.SnapshotChunk{Header: &peerpb.SnapshotHeader{Id: "b", SizeBytes: 1 << 63, Image: "i"}}, &peerpb.SnapshotChunk{Offset: 1 << 63}))
	f.Add(frames(&peerpb.SnapshotChunk{
		Header: &peerpb.SnapshotHeader{Id: "a"}, Xxh64: []byte{1},
	}, &peerpb.SnapshotChunk{Xxh64: sum}))
	f.Fuzz(func(t *testing.T, data []byte) {
		disk := testfs.NewMem()
		if err := disk.MkdirAll("snap", 0o700); err != nil {
			t.Fatal(err)
		}
		r, err := newReceiver(disk, "snap")
		if err != nil {
			t.Fatal(err)
		}
		defer r.close()
		var epoch uint64
		for len(data) > 2 {
			n := min(int(data[0])<<8|int(data[1]), len(data)-2)
			chunk := &peerpb.SnapshotChunk{}
			err := chunk.UnmarshalVT(data[2 : 2+n])
			data = data[2+n:]
			if err != nil {
				continue
			}
			if chunk.Header != nil {
				begun, installing, err := r.begin(chunk.Header, 5, chunk.Offset)
				if err != nil || installing != nil {
					continue
				}
				epoch = begun
			}
			if epoch == 0 || r.write(epoch, chunk) != nil || len(chunk.Xxh64) == 0 {
				continue
			}
			installing, err := r.finish(epoch, chunk.Xxh64)
			if err != nil {
				continue
			}
			content, err := vfs.ReadFile(disk, installing.file)
			hash := newChecksum()
			hash.Write(content)
			if err != nil || !bytes.Equal(hash.Sum(nil), chunk.Xxh64) || uint64(len(content)) != installing.size {
				t.Errorf("accepted a file of %d bytes that does not match the announced checksum or size: %v", len(content), err)
			}
			r.end(installing, nil)
		}
	})
}
