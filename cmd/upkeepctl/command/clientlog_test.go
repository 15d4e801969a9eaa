package command

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// compactedKV answers every read with the error for a compacted revision.
type compactedKV struct{ pb.UnimplementedKVServer }

func (compactedKV) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return nil, rpctypes.ErrGRPCCompacted
}

func TestServerErrorIsPrintedOnce(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterKVServer(server, compactedKV{})
	served := make(chan error)
	go func() { served <- server.Serve(l) }()
	defer func() {
		server.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()

	run := func(args ...string) string {
		var out, errOut bytes.Buffer
		if code := Run(args, strings.NewReader(""), &out, &errOut); code != exitError || out.Len() > 0 {
			t.Errorf("%v: exit %d, output %q", args, code, &out)
		}
		return errOut.String()
	}
	address := l.Addr().String()
	if got, want := run("get", "k", "--rev=1", "--endpoints="+address), "Error: etcdserver: mvcc: required revision has been compacted\n"; got != want {
		t.Errorf("stderr is %q, want %q", got, want)
	}
}

// TestUnreachableEndpointIsPrintedOnce checks that the error for an unreachable endpoint is printed once, with the reason
// from the client library's log.
func TestUnreachableEndpointIsPrintedOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		_, refused := n.host.Dial(t.Context(), "127.0.0.1:1")
		reason := refused.Error()
		for command, want := range map[string]string{
			"get k":              "Error: context deadline exceeded: " + reason + "\n",
			"lease list":         "Error: context deadline exceeded: " + reason + "\n",
			"snapshot save x":    "Error: context deadline exceeded: " + reason + "\n",
			"lock k":             "Error: context deadline exceeded: " + reason + "\n",
			"lease keep-alive 1": "Error: context deadline exceeded: " + reason + "\n",
			"endpoint status":    "Failed to get the status of endpoint 127.0.0.1:1 (context deadline exceeded: " + reason + ")\n",
			"endpoint health":    "127.0.0.1:1 is unhealthy: failed to commit proposal: context deadline exceeded: " + reason + "\nError: unhealthy cluster\n",
			"maintenance status": "Error: no connection: " + reason + "\n",
		} {
			if code, _, errOut := n.run(command, "--endpoints=127.0.0.1:1"); code == exitOK || errOut != want {
				t.Errorf("%s: exit %d, stderr is %q, want %q", command, code, errOut, want)
			}
		}
	})
}
