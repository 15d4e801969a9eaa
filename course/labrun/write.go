package labrun

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// write is the command of labs, whose texts rely on the puts going to the first member.
func (r *Runner) write(ctx context.Context, c *shell.Call) error {
	return writeTo(ctx, c, r.ByteTime, r.Cluster.List()[0].Dial)
}

// writeTo sends puts, one after another, and stops at the first that is refused.
func writeTo(ctx context.Context, c *shell.Call, byteTime time.Duration, dial func() (*grpc.ClientConn, error)) error {
	w, err := lab.ParseWrite(c.Args)
	if err != nil {
		return err
	}
	conn, err := dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	value := valueOf(w)
	var revision int64
	done := 0
	for ; done < w.Count; done++ {
		var put *pb.PutResponse
		if put, err = pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: keyOf(w, done+1), Value: value}); err != nil {
			break
		}
		revision = put.Header.Revision
		if !isPlain(ctx) { // a pause would let the next step of a link overtake this one
			time.Sleep((time.Duration(w.Bytes) * byteTime).Truncate(time.Millisecond))
		}
	}
	switch done {
	case 0:
		fmt.Fprintln(c.Out, "0 puts were acknowledged")
	case 1:
		fmt.Fprintln(c.Out, "1 put was acknowledged, at revision", revision)
	default:
		fmt.Fprintln(c.Out, done, "puts were acknowledged, the last at revision", revision)
	}
	if err != nil {
		return fmt.Errorf("put %d was refused: %s", done+1, status.Convert(err).Message())
	}
	return nil
}
