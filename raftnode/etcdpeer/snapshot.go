package etcdpeer

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"

	"go.etcd.io/raft/v3/raftpb"
)

// SendSnapshot posts a MsgSnap, followed by the output of writeDatabase. It returns when the member has put the database in place. A broken
// transfer cannot be resumed: the next call starts from the beginning.
func (l *Link) SendSnapshot(ctx context.Context, m *raftpb.Message, writeDatabase func(io.Writer) error) error {
	reader, writer := io.Pipe()
	var writing sync.WaitGroup
	writing.Go(func() {
		var envelope bytes.Buffer
		err := writeFrame(&envelope, m)
		if err == nil {
			_, err = envelope.WriteTo(writer)
		}
		if err == nil {
			err = writeDatabase(writer)
		}
		writer.CloseWithError(err)
	})
	defer func() { reader.Close(); writing.Wait() }()
	response, err := l.request(ctx, 0, http.MethodPost, "/raft/snapshot", "application/octet-stream", reader)
	if err != nil {
		return err
	}
	return response.Body.Close()
}
