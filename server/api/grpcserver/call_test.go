package grpcserver

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func wantCode(t *testing.T, what string, err error, want codes.Code) {
	t.Helper()
	if status.Code(err) != want {
		t.Errorf("%s: got %v, want %v", what, err, want)
	}
}

// Many calls share a connection. Their messages have sizes around those of frames and windows. Some are compressed, and some are canceled.
func TestRandomCalls(t *testing.T) {
	withServer(t, Config{MaxStreams: 8}, func(t *testing.T, h *harness) {
		c := h.client()
		var callers sync.WaitGroup
		for caller := range 12 {
			callers.Go(func() {
				source := rand.NewChaCha8([32]byte{byte(caller)})
				random := rand.New(source)
				message := func() []byte {
					sizes := []int{0, 100, smallReadBytes, frameBytes - prefixBytes, firstWindow - prefixBytes, 3 * firstWindow}
					data := make([]byte, max(sizes[random.IntN(len(sizes))]+random.IntN(3)-1, 0))
					source.Read(data)
					return data
				}
				for range 12 {
					var options []grpc.CallOption
					if random.IntN(6) == 0 {
						options = append(options, grpc.UseCompressor("gzip"))
					}
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					switch random.IntN(4) {
					case 0:
						go cancel()
						if err := c.call(ctx, "Echo", message(), options...); err != nil {
							wantCode(t, "canceled call", err, codes.Canceled)
						}
					case 1:
						wantCode(t, "stream", converse(ctx, c, [][]byte{message(), message(), message()}, options), codes.OK)
					default:
						wantCode(t, "call", c.call(ctx, "Echo", message(), options...), codes.OK)
					}
					cancel()
				}
			})
		}
		callers.Wait()
	})
}

// converse sends all messages to the method Chat without waiting for the responses, and checks these.
func converse(ctx context.Context, c client, messages [][]byte, options []grpc.CallOption) error {
	stream, err := c.open(ctx, "Chat", options...)
	if err != nil {
		return err
	}
	go func() {
		for _, message := range messages {
			stream.SendMsg(message) // RecvMsg returns the error
		}
		stream.CloseSend()
	}()
	for i := 0; ; i++ {
		var got []byte
		switch err := stream.RecvMsg(&got); {
		case err == io.EOF && i == len(messages):
			return nil
		case err != nil:
			return err
		case !bytes.Equal(got, messages[i]):
			return fmt.Errorf("response %d is different", i)
		}
	}
}

// Metadata must not leak from one call to the next, although calls with equal headers share it.
func TestMetadataAndStatus(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		failure, _ := status.New(codes.NotFound, " 100% süß\n").WithDetails(wrapperspb.String("detail"))
		h.custom = func(s grpc.ServerStream) error {
			md, _ := metadata.FromIncomingContext(s.Context())
			method, _ := grpc.Method(s.Context())
			if got := Metadata(s.Context(), "token"); !slices.Equal(got, md["token"]) {
				t.Errorf("Metadata returns %.20q, want %.20q", got, md["token"])
			}
			s.SetHeader(metadata.MD{"token": md["token"], "method": {method}})
			s.SetTrailer(metadata.MD{"key-bin": md["key-bin"]})
			return failure.Err()
		}
		c := h.client()
		for _, tokens := range [][]string{{"ann"}, {"ann"}, {"bob"}, nil, {"a", "b"}, {strings.Repeat("~", 3*frameBytes)}, {"a", "b"}} {
			stream, err := c.open(metadata.NewOutgoingContext(t.Context(), metadata.MD{"token": tokens, "key-bin": {"\x00\xff"}}), "Custom")
			if err != nil {
				t.Fatal(err)
			}
			if got := status.Convert(stream.RecvMsg(new([]byte))); !proto.Equal(got.Proto(), failure.Proto()) {
				t.Errorf("the status is %v", got.Proto())
			}
			header, _ := stream.Header()
			if !slices.Equal(header["token"], tokens) || header["method"][0] != "/t/Custom" || stream.Trailer()["key-bin"][0] != "\x00\xff" {
				t.Errorf("for %.20q, the header is %.20q, and the trailer %q", tokens, header, stream.Trailer())
			}
		}
		h.custom = func(grpc.ServerStream) error { return status.Error(codes.NotFound, failure.Message()) }
		stream, _ := c.open(t.Context(), "Custom")
		if got := status.Convert(stream.RecvMsg(new([]byte))).Message(); got != failure.Message() {
			t.Errorf("without details, the message is %q", got)
		}
	})
}

func TestRefusedCalls(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		c, ctx, large := h.client(), t.Context(), make([]byte, maxTestMessage+1)
		wantCode(t, "unknown method", c.call(ctx, "Other", nil), codes.Unimplemented)
		wantCode(t, "unknown service", c.Invoke(ctx, "/u/Echo", large, new([]byte)), codes.Unimplemented)
		wantCode(t, "large message", c.call(ctx, "Echo", large), codes.ResourceExhausted)
		wantCode(t, "large after decompression", c.call(ctx, "Echo", large, grpc.UseCompressor("gzip")), codes.ResourceExhausted)
		wantCode(t, "large metadata", c.call(metadata.AppendToOutgoingContext(ctx, "a", strings.Repeat("a", MaxHeaderBytes)), "Echo", nil),
			codes.ResourceExhausted)
		wantCode(t, "largest message", c.call(ctx, "Echo", large[1:]), codes.OK)
	})
}

// The server must end a call at its deadline, even if the client does not.
func TestDeadline(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire()
		w.headers(1, fieldsOf("Wait", timeoutField, "2S"))
		w.WriteData(1, true, prefixOf(0))
		w.headers(3, fieldsOf("Wait", timeoutField, "3000m")) // never sends its request
		time.Sleep(2*time.Second - 1)
		w.expect(t, "")
		time.Sleep(time.Nanosecond)
		w.expect(t, "status 1 4")
		time.Sleep(time.Second)
		w.expect(t, "status 3 4, reset 3 NO_ERROR")
		w.WriteData(3, true, prefixOf(0))
		w.expect(t, "")

		// The same holds if the client does not take the response.
		w = h.wire(initialWindow(0))
		w.headers(1, fieldsOf("Echo", timeoutField, "1S"))
		w.WriteData(1, true, prefixOf(0))
		w.expect(t, "headers 1")
		time.Sleep(time.Second)
		w.expect(t, "reset 1 CANCEL")
		if h.unfreed.Load() != 0 {
			t.Error("the response is not freed")
		}
	})
}

// A large request is sent only when there is memory for it. Small requests on the same connection do not wait.
func TestLargeRequestsWait(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		const size = 300 << 10
		w := h.wire()
		begin := func(stream uint32, method string) {
			w.headers(stream, fieldsOf(method))
			w.WriteData(stream, false, prefixOf(size))
		}
		permission := func(stream int) string {
			return fmt.Sprint("window ", stream, " ", prefixBytes+size+spareWindow-firstWindow)
		}
		begin(1, "Wait")
		w.expect(t, permission(1))
		if got := h.memory.size.Load(); got < size {
			t.Errorf("%d bytes are reserved", got)
		}
		begin(3, "Wait")
		w.call(5, "Echo", 1)
		w.expect(t, "headers 5, data 5 6, status 5 0")
		w.WriteRSTStream(1, http2.ErrCodeCancel)
		w.expect(t, permission(3))

		// A client that sends its request byte by byte must not keep the memory.
		time.Sleep(requestPatience)
		w.WriteData(3, false, []byte{1})
		time.Sleep(size/leastRate*time.Second - 1)
		begin(7, "Wait")
		w.expect(t, "")
		time.Sleep(time.Nanosecond)
		if got := w.take(); !strings.Contains(got, "status 3 14") || !strings.Contains(got, permission(7)) {
			t.Errorf("after a client has stalled: %s", got)
		}
	})
}

// A stream may last for days, so it must return the memory of a message when it has decoded it.
func TestStreamsReturnMemory(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		stream, err := h.client().open(t.Context(), "Chat")
		if err != nil {
			t.Fatal(err)
		}
		stream.SendMsg(make([]byte, 300<<10))
		wantCode(t, "response", stream.RecvMsg(new([]byte)), codes.OK)
		synctest.Wait()
		if h.memory.size.Load() == 0 || len(h.memory.room) > 0 {
			t.Errorf("%d bytes were reserved, and %d requests still have memory", h.memory.size.Load(), len(h.memory.room))
		}
	})
}

// Responses obey both windows, and their buffers are freed only when they have been written.
func TestWindows(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire(initialWindow(10))
		w.call(1, "Echo", 25)
		w.expect(t, "headers 1, data 1 10")
		w.WriteSettings(initialWindow(0)) // makes the window of the stream negative
		w.WriteWindowUpdate(1, 15)
		w.expect(t, "settings, data 1 5")
		if h.unfreed.Load() == 0 {
			t.Error("a response was freed before it was written")
		}
		w.WriteSettings(initialWindow(15))
		w.expect(t, "settings, data 1 15, status 1 0")
		if h.unfreed.Load() != 0 {
			t.Error("a response that was written is not freed")
		}

		// Two streams use up the window of the connection. Calls without data still end, and the streams take turns when the window grows.
		w.WriteSettings(initialWindow(maxWindow))
		w.call(3, "Flood", 1000)
		w.take()
		w.call(5, "Flood", 1000)
		w.expect(t, "headers 5")
		w.headers(7, fieldsOf("Chat"))
		w.WriteData(7, true, nil)
		w.expect(t, "status 7 0")
		for _, want := range []string{"data 3 1", "data 5 1", "data 3 1"} {
			w.WriteWindowUpdate(0, 1)
			w.expect(t, want)
		}
		if got := h.unfreed.Load(); got > 2*(queueBytes+3000) {
			t.Errorf("two streams have queued %d bytes", got)
		}
		w.WriteRSTStream(3, http2.ErrCodeCancel)
		w.WriteRSTStream(5, http2.ErrCodeCancel)
		w.expect(t, "")
		if h.unfreed.Load() != 0 || h.running.Load() != 0 {
			t.Errorf("after the resets, %d bytes and %d handlers are left", h.unfreed.Load(), h.running.Load())
		}
	})
}

// The buffers of a small message take much more memory than its data, so a stream queues fewer bytes of such messages.
func TestSmallMessagesAreQueuedByNumber(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w := h.wire(initialWindow(0))
		w.call(1, "Flood", 0)
		w.expect(t, "headers 1")
		if messages := h.unfreed.Load(); messages == 0 || messages > queueBuffers {
			t.Errorf("%d empty messages are queued", messages)
		}
	})
}

// The server frees the buffers of a message, even if the handler has reused their list before they were written.
func TestListsOfBuffersAreNotKept(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		h.custom = func(s grpc.ServerStream) error {
			h.unfreed.Add(1)
			list := mem.BufferSlice{counted{mem.SliceBuffer("data"), 1, &h.unfreed}}
			err := s.SendMsg(list)
			list[0] = mem.SliceBuffer("other")
			return err
		}
		w := h.wire(initialWindow(0))
		w.headers(1, fieldsOf("Custom"))
		w.headers(3, fieldsOf("Custom", encodingField, "gzip"))
		w.take()
		w.WriteSettings(initialWindow(100))
		if got := w.take(); h.unfreed.Load() != 0 || strings.Count(got, "status") != 2 {
			t.Errorf("%d buffers were not freed after these frames: %s", h.unfreed.Load(), got)
		}
	})
}

// A handler can disconnect a client that does not read, which frees the responses.
func TestDisconnect(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		addresses := make(chan *clientAddress, 1)
		h.custom = func(s grpc.ServerStream) error {
			client, _ := peer.FromContext(s.Context())
			addresses <- client.Addr.(*clientAddress)
			return flood(s)
		}
		h.deafWire().call(1, "Custom", 1000)
		client := <-addresses
		synctest.Wait()
		if client.Lifetime().Err() != nil || client.Written() > 4<<10 || h.unfreed.Load() == 0 {
			t.Errorf("before: %v, %d bytes written, %d not freed", client.Lifetime().Err(), client.Written(), h.unfreed.Load())
		}
		client.Disconnect()
		synctest.Wait()
		if client.Lifetime().Err() == nil || h.unfreed.Load() != 0 || h.running.Load() != 0 {
			t.Errorf("after: %v, %d bytes not freed, %d handlers", client.Lifetime().Err(), h.unfreed.Load(), h.running.Load())
		}
	})
}

// A graceful stop completes the open calls, and those that were on their way when it began.
func TestGracefulStop(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w, unresponsive := h.wire(), h.wire()
		w.call(1, "Wait", 1)
		synctest.Wait()
		stopped := make(chan struct{}, 1)
		go func() { h.server.GracefulStop(); stopped <- struct{}{} }()
		w.expect(t, "goaway 2147483647 NO_ERROR, ping")
		w.call(3, "Echo", 1)
		w.expect(t, "headers 3, data 3 6, status 3 0")
		w.WritePing(true, drainPing)
		w.expect(t, "goaway 3 NO_ERROR")
		w.headers(5, fieldsOf("Echo"))
		w.expect(t, "reset 5 REFUSED_STREAM")

		time.Sleep(drainTimeout + lingerTime)
		unresponsive.expect(t, "goaway 2147483647 NO_ERROR, ping, goaway 0 NO_ERROR, closed")
		if len(stopped) > 0 {
			t.Error("the server has stopped during a call")
		}
		close(h.release)
		time.Sleep(lingerTime)
		w.expect(t, "headers 1, data 1 6, status 1 0, closed")
		<-stopped
	})
}

// The connection remembers the codes of the usual fields of responses. They are wrong once the table for compression has changed.
func TestChangesOfTheHeaderTable(t *testing.T) {
	withServer(t, Config{}, func(t *testing.T, h *harness) {
		w, stream := h.wire(), uint32(1)
		echo := func() {
			for range 3 {
				w.call(stream, "Echo", 1)
				w.expect(t, fmt.Sprintf("headers %[1]d, data %[1]d 6, status %[1]d 0", stream))
				stream += 2
			}
		}
		echo()
		w.call(stream, "Unknown", 1) // its status and its message enter the table
		w.take()
		stream += 2
		echo()

		// The next block must begin by announcing the new size of the table.
		w = h.deafWire()
		for stream = 1; stream <= 7; stream += 2 {
			if stream == 7 {
				w.WriteSettings(http2.Setting{ID: http2.SettingHeaderTableSize, Val: 0})
			}
			w.call(stream, "Echo", 1)
			first := w.nextHeaders(t)
			if announces := first[0]&0xe0 == 0x20; announces != (stream == 7) {
				t.Errorf("the headers of stream %d are %x", stream, first)
			}
			w.nextHeaders(t)
		}
	})
}

// nextHeaders reads up to the next HEADERS frame, and returns its encoded fields.
func (w *wire) nextHeaders(t *testing.T) []byte {
	for {
		frame, err := w.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if headers, ok := frame.(*http2.HeadersFrame); ok {
			return headers.HeaderBlockFragment()
		}
	}
}
