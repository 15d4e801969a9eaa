package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// watchConn is a client that does little more than count events, because it shares the processors with the server. It
// implements just enough HTTP/2 for one watch stream:
//
//	DATA frame:     | gRPC message | gRPC message | first bytes of one |
//	gRPC message:   | 0 | length, 4 bytes | WatchResponse |
type watchConn struct {
	conn     net.Conn
	framer   *http2.Framer
	writes   *bufio.Writer
	delivery *delivery
	created  func() // called for each created watcher
	rest     []byte // start of a message that continues in the next frame
	events   int
	// ofConn and ofStream count the received bytes that have not been returned to the flow control windows of the
	// connection and of the stream yet.
	ofConn, ofStream uint32
	pinged           bool // a ping has not been answered yet
}

const (
	largestWindow = math.MaxInt32
	// Only every 16th event is timed.
	timedEvents = 16
)

// watch opens the connections and returns when all watchers have been created.
func (d *delivery) watch(ctx context.Context, address string) (stop func(), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var readers, created sync.WaitGroup
	stop = func() {
		cancel(nil)
		readers.Wait()
	}
	created.Add(len(d.watches))
	for i := range d.connections {
		var watches []keyRange
		for n := i; n < len(d.watches); n += d.connections {
			watches = append(watches, d.watches[n])
		}
		c := &watchConn{delivery: d, created: created.Done}
		if err := c.open(ctx, address, watches); err != nil {
			stop()
			return nil, err
		}
		context.AfterFunc(ctx, func() { c.conn.Close() })
		readers.Go(func() {
			if err := c.read(); ctx.Err() == nil {
				cancel(err)
			}
		})
	}
	all := make(chan struct{})
	go func() {
		created.Wait()
		close(all)
	}()
	select {
	case <-all:
		return stop, nil
	case <-ctx.Done():
		err := context.Cause(ctx)
		stop()
		return nil, fmt.Errorf("creating watchers: %w", err)
	}
}

// open opens the connection and sends all of its requests.
func (c *watchConn) open(ctx context.Context, address string, watches []keyRange) (err error) {
	if c.conn, err = (&net.Dialer{}).DialContext(ctx, "tcp", address); err != nil {
		return err
	}
	c.writes = bufio.NewWriter(c.conn)
	c.framer = http2.NewFramer(c.writes, bufio.NewReaderSize(c.conn, 32<<10))
	c.framer.SetReuseFrames()
	var headers bytes.Buffer
	encoder := hpack.NewEncoder(&headers)
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", "/etcdserverpb.Watch/Watch"}, {":authority", address},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}) // writes to memory and cannot fail
	}
	_, _ = c.writes.WriteString(http2.ClientPreface) // Flush returns the error
	err = errors.Join(
		c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: largestWindow}),
		c.framer.WriteWindowUpdate(0, largestWindow-(1<<16-1)), // the initial window has 64 KiB
		c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: headers.Bytes(), EndHeaders: true}),
	)
	for _, w := range watches {
		request := &pb.WatchCreateRequest{Key: []byte(w.key), RangeEnd: []byte(w.end)}
		message, marshalErr := (&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}}).MarshalVT()
		prefix := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))
		err = errors.Join(err, marshalErr, c.framer.WriteData(1, false, append(prefix, message...)))
	}
	return errors.Join(err, c.writes.Flush())
}

// read reads frames until the connection ends.
func (c *watchConn) read() error {
	for {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			return err
		}
		switch frame := frame.(type) {
		case *http2.DataFrame:
			err = c.data(frame.Data())
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				err = errors.Join(c.framer.WriteSettingsAck(), c.writes.Flush())
			}
		case *http2.PingFrame:
			if c.pinged = c.pinged && !frame.IsAck(); !frame.IsAck() {
				err = errors.Join(c.framer.WritePing(true, frame.Data), c.writes.Flush())
			}
		case *http2.HeadersFrame:
			if frame.StreamEnded() {
				err = errors.New("the server has ended a watch stream")
			}
		case *http2.RSTStreamFrame, *http2.GoAwayFrame:
			err = fmt.Errorf("the server has ended a watch stream: %v", frame)
		}
		if err != nil {
			return err
		}
	}
}

// enlargeWindows allows the server to send as many further bytes as were received. Without --window-pings, it waits
// until half of a window is used, so the cost is negligible.
//
// With --window-pings, the client behaves like gRPC for Go, which uses pings to find the best size for the connection's
// window. The first bytes that arrive after the answer to a ping cause the next ping. Together with each ping, the
// client enlarges the connection's window.
func (c *watchConn) enlargeWindows(received int) (err error) {
	if received == 0 {
		return nil
	}
	c.ofConn += uint32(received)
	c.ofStream += uint32(received)
	ping := c.delivery.pings && !c.pinged
	if ping || c.ofConn > largestWindow/2 {
		err, c.ofConn = c.framer.WriteWindowUpdate(0, c.ofConn), 0
	}
	if ping {
		c.pinged = true
		err = errors.Join(err, c.framer.WritePing(false, [8]byte{2, 4, 16, 16, 9, 14, 7, 7}))
	}
	if c.ofStream > largestWindow/2 {
		err, c.ofStream = errors.Join(err, c.framer.WriteWindowUpdate(1, c.ofStream)), 0
	}
	return errors.Join(err, c.writes.Flush())
}

// data processes the messages in a frame.
func (c *watchConn) data(data []byte) error {
	if err := c.enlargeWindows(len(data)); err != nil {
		return err
	}
	if len(c.rest) > 0 {
		c.rest = append(c.rest, data...)
		data = c.rest
	}
	const prefix = 5
	var events int64
	for len(data) >= prefix {
		end := prefix + int(binary.BigEndian.Uint32(data[1:]))
		if end > len(data) {
			break
		}
		n, err := c.response(data[prefix:end])
		if err != nil {
			return err
		}
		events += n
		data = data[end:]
	}
	c.rest = append(c.rest[:0], data...)
	if events > 0 {
		c.delivery.arrived(events)
	}
	return nil
}

// Field numbers from rpc.proto and kv.proto.
const (
	responseCreated, responseCanceled, responseEvents = 3, 4, 11
	eventPair, pairValue                              = 2, 5
)

// response returns the number of events in a WatchResponse.
func (c *watchConn) response(message []byte) (events int64, err error) {
	err = fields(message, func(number protowire.Number, value []byte) error {
		switch number {
		case responseCreated:
			c.created()
		case responseCanceled:
			return errors.New("the server has cancelled a watcher")
		case responseEvents:
			events++
			if c.events++; c.events%timedEvents == 0 && c.delivery.measured.Load() {
				return c.timeEvent(value)
			}
		}
		return nil
	})
	return events, err
}

// timeEvent records the delay of an event, using the stamp in its value.
func (c *watchConn) timeEvent(event []byte) error {
	return fields(event, func(number protowire.Number, pair []byte) error {
		if number != eventPair {
			return nil
		}
		return fields(pair, func(number protowire.Number, value []byte) error {
			if sent, ok := stampOf(value); ok && number == pairValue {
				c.delivery.delays.record(time.Since(sent), nil)
			}
			return nil
		})
	})
}

// fields calls fn for each field of a message. value is nil for fields that are not length-delimited.
func fields(message []byte, fn func(number protowire.Number, value []byte) error) error {
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return protowire.ParseError(n)
		}
		message = message[n:]
		var value []byte
		if kind == protowire.BytesType {
			value, n = protowire.ConsumeBytes(message)
		} else {
			n = protowire.ConsumeFieldValue(number, kind, message)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := fn(number, value); err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}
