package labrun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// keyOf returns the key of a put of the command write. The first put has the number 1.
func keyOf(w lab.Write, number int) []byte {
	return []byte(strings.ReplaceAll(w.Key, "#", strconv.Itoa(number)))
}

// valueOf returns the value that the command write puts.
func valueOf(w lab.Write) []byte { return bytes.Repeat([]byte("upkeep "), w.Bytes/7+1)[:w.Bytes] }

// verify has the arguments of write, and fails unless the keys have the values that write puts. It reads from the
// first member that runs, and needs no majority.
func (r *Runner) verify(ctx context.Context, c *shell.Call) error {
	w, err := lab.ParseWrite(c.Args)
	if err != nil {
		return err
	}
	member, running := r.Cluster.List()[0], r.RunningEndpoint(ctx)
	for _, m := range r.Cluster.List() {
		if strings.HasSuffix(m.ClientURL, running) {
			member = m
		}
	}
	value := valueOf(w)
	_, err = call(member, func(conn *grpc.ClientConn) (none struct{}, _ error) {
		for number := 1; number <= w.Count; number++ {
			key := keyOf(w, number)
			switch got, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: key, Serializable: true}); {
			case status.Code(err) == codes.Unavailable:
				return none, fmt.Errorf("%s cannot be read, because %s does not answer", key, member.Name)
			case err != nil:
				return none, fmt.Errorf("%s cannot be read: %s", key, status.Convert(err).Message())
			case len(got.Kvs) == 0:
				return none, fmt.Errorf("%s does not exist", key)
			case !bytes.Equal(got.Kvs[0].Value, value):
				return none, fmt.Errorf("%s does not have its original value", key)
			}
		}
		return none, nil
	})
	return err
}

// served has the name of a service and the arguments of write. It fails unless this service itself has processed the
// keys.
func (r *Runner) served(_ context.Context, c *shell.Call) error {
	if len(c.Args) != 3 {
		return errors.New("served needs a name, a number and a key")
	}
	w, err := lab.ParseWrite(c.Args[1:])
	for number := 1; err == nil && number <= w.Count; number++ {
		key := string(keyOf(w, number))
		if _, found := r.services.processed.Load(doneKey(c.Args[0], key)); !found {
			err = fmt.Errorf("%s has not processed %s", c.Args[0], key)
		}
	}
	return err
}
