package main

import (
	"bufio"
	"bytes"
	"context"
	"math"
	"net"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// thinCommand is the subcommand for a server that responds to every call with an empty message. It decodes nothing, stores nothing,
// and has no goroutines for calls. No server can be faster, so its results show the limit that the clients and the kernel set:
//
//	upkeep-bench --rows put,txn,get --members 1 --etcd "bin/upkeep-bench thin" --names thin,upkeep
//
// It works only for the small calls of this benchmark.
const thinCommand = "thin"

func serveThin(ctx context.Context, args []string) error {
	listener, err := listenForClients(args)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go answerThinly(conn)
	}
}

// answerThinly serves a connection until it fails. Errors of writes are ignored, because the next read fails, too.
func answerThinly(conn net.Conn) {
	defer conn.Close()
	in, out := bufio.NewReaderSize(conn, 32<<10), bufio.NewWriter(conn)
	if _, err := in.Discard(len(http2.ClientPreface)); err != nil {
		return
	}
	framer := http2.NewFramer(out, in)
	framer.SetReuseFrames()
	_ = framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: math.MaxInt32})
	const window = 1 << 30
	_ = framer.WriteWindowUpdate(0, window)

	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	sendHeaders := func(stream uint32, isLast bool, fields ...hpack.HeaderField) {
		block.Reset()
		for _, field := range fields {
			_ = encoder.WriteField(field)
		}
		_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: block.Bytes(), EndHeaders: true, EndStream: isLast})
	}
	emptyMessage := make([]byte, 5)
	for received := uint32(0); ; {
		if in.Buffered() == 0 {
			_ = out.Flush()
		}
		frame, err := framer.ReadFrame()
		if err != nil {
			return
		}
		switch f := frame.(type) { // pings get no acknowledgement, so the client sends only one
		case *http2.SettingsFrame:
			if !f.IsAck() {
				_ = framer.WriteSettingsAck()
			}
		case *http2.DataFrame:
			if received += f.Length; received > window/2 {
				_ = framer.WriteWindowUpdate(0, received)
				received = 0
			}
			if f.StreamEnded() {
				sendHeaders(f.StreamID, false,
					hpack.HeaderField{Name: ":status", Value: "200"}, hpack.HeaderField{Name: "content-type", Value: "application/grpc"})
				_ = framer.WriteData(f.StreamID, false, emptyMessage)
				sendHeaders(f.StreamID, true, hpack.HeaderField{Name: "grpc-status", Value: "0"})
			}
		}
	}
}
