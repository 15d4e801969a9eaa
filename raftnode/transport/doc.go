// Package transport carries raft messages and database images between members over gRPC.
//
//	t, _ := transport.New(transport.Config{ID: 1, ClusterID: c, FS: fs, SnapDir: dir})
//	server := t.NewServer()                    // serves peerpb.Peer; run it on the peer listener
//	t.AddPeer(2, []string{"http://10.0.0.2:2380"})
//	node, _ := raftnode.Start(raftnode.Config{Transport: t, ...})
//	t.Attach(node, forwarder)                  // received messages are delivered from now on
//
// # Messages
//
// A leader has just appended three entries. It calls Send with a MsgApp and a MsgHeartbeat for member 2. The MsgApp is queued in the peer's
// bulk lane, and the heartbeat in its control lane. A lane consists of a bounded queue, a goroutine and a gRPC stream. The goroutine takes
// the queued messages and sends them in batches.
//
// Both streams share a connection, on which HTTP/2 interleaves their frames. So a heartbeat never waits for a megabyte of entries, and a
// receiver with a slow disk delays only the bulk lane.
//
// If a lane is full or not connected, it drops new messages and reports the peer as unreachable. Raft then finds out what the peer lacks
// and sends it again. A longer queue would only deliver old messages late.
//
// # Streams
//
// Every stream begins with a hello. It names the cluster, the sender and the receiver. It also contains the position that the
// receiver's log has reached, as far as the sender knows. If the hello arrives at a different member or cluster, the stream is
// refused with FailedPrecondition, which the sender logs once. If the receiver's log has not reached that position, the stream is
// refused with Unavailable. All other calls name their receiver, too; see addressee.go.
//
// Each call carries a pass, by which the receiver can confirm its sender; see dialback.go.
//
// The hello also has the release of the sender. The owner of the transport may exclude a peer because of it.
//
// If a peer does not provide this service, it may be a member of etcd. If its version confirms this, the transport uses etcd's protocol
// until the peer can no longer be reached that way. See package etcdpeer.
//
// # State transfers
//
// A follower that lacks entries which are no longer in the log receives the whole database. It is sent as a stream of chunks at a
// limited rate, on a separate connection. The receiver appends the chunks to <index>.snap.db.part. If the checksum matches, it renames
// the file to <index>.snap.db and passes it to the node. If the stream breaks, the sender asks for the offset that the receiver has
// reached, and continues from there.
package transport
