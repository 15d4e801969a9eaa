package reconfig

import (
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
)

// The removal of the leader may close the connection to it just before a call.
func TestClosedConnectionToTheLeader(t *testing.T) {
	conn, err := grpc.NewClient("passthrough:///leader", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	if _, err := peerpb.NewPeerClient(conn).Members(t.Context(), &peerpb.MembersRequest{}); !wrongLeader(err) {
		t.Errorf("the call is not repeated after the error %v", err)
	}
}
