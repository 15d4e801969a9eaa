package overload

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// unreadResponse is a request whose response the clients of a scenario never read.
type unreadResponse struct {
	method  string
	request message
	bytes   int64 // memory that a member needs for the response if nothing limits it
}

// smallPage returns a request for 50 keys, whose response has about 55 KB.
func smallPage() unreadResponse {
	const keys = 50
	return unreadResponse{"KV/Range", &pb.RangeRequest{Key: []byte(keyPrefix), RangeEnd: []byte{0}, Limit: keys}, keys * valueBytes}
}

func snapshot() unreadResponse {
	return unreadResponse{"Maintenance/Snapshot", &pb.SnapshotRequest{}, 128 << 10}
}

// silentClients returns a load of clients that have stopped, but whose connections are still open. Their unread responses would need twice
// the memory of the leader. Meanwhile, a client that reads must get its responses.
func silentClients(unread unreadResponse) func(context.Context, *Cluster, *record) {
	return func(ctx context.Context, c *Cluster, r *record) {
		const connections = 20
		leader := c.Members[c.leader]
		requests := int(2 * c.size.MemoryBytes / unread.bytes)
		for range connections {
			conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", strings.TrimPrefix(leader.ClientURL, "http://"))
			if err != nil {
				r.fault("%v", err)
				return
			}
			defer conn.Close()
			_ = sendOnly(conn, unread, requests/connections) // the member may close the connection meanwhile
		}
		if !c.awaitSteadyMemory(ctx, leader) {
			return
		}
		client := dial(leader.ClientURL)
		defer client.close()
		page := smallPage()
		c.read(ctx, client, page.method, page.request, int(page.bytes/valueBytes), r)
	}
}

// sendOnly sends a request n times, and reads nothing from the connection.
func sendOnly(conn net.Conn, unread unreadResponse, n int) error {
	payload, err := unread.request.MarshalVT()
	if err != nil {
		return err
	}
	data := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(payload))), payload...)
	var out, headers bytes.Buffer
	out.WriteString(http2.ClientPreface)
	frames, fields := http2.NewFramer(&out, nil), hpack.NewEncoder(&headers)
	_ = frames.WriteSettings() // a buffer returns no errors
	for i := range n {
		headers.Reset()
		for _, field := range [][2]string{
			{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb." + unread.method}, {":authority", "member"},
			{"content-type", "application/grpc"}, {"te", "trailers"},
		} {
			_ = fields.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
		}
		stream := uint32(2*i + 1)
		_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: headers.Bytes(), EndHeaders: true})
		_ = frames.WriteData(stream, true, data)
	}
	_, err = conn.Write(out.Bytes())
	return err
}
