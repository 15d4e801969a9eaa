package grpcserver

import (
	"bytes"
	"io"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Whatever a client sends, the server must keep serving others, and release everything when the client has gone. withServer checks that.
func FuzzFrames(f *testing.F) {
	for _, send := range []func(*wire){
		func(w *wire) { w.call(1, "Echo", 3); w.call(3, "Flood", 20); w.WriteWindowUpdate(3, 9) },
		func(w *wire) {
			w.call(1, "Wait", 0)
			w.WriteRSTStream(1, http2.ErrCodeCancel)
			w.WritePing(false, measuringPing)
		},
		func(w *wire) {
			w.WriteSettings(initialWindow(3), http2.Setting{ID: http2.SettingHeaderTableSize})
			block := w.encode(fieldsOf("Chat", timeoutField, "5m", encodingField, "gzip", "a-bin", "AA=="))
			w.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block[:9], PadLength: 2})
			w.WriteContinuation(1, true, block[9:])
			w.WriteDataPadded(1, false, []byte{0, 0, 0, 0, 1, 7, 1, 0, 0, 0, 2, 31, 139}, []byte{0})
		},
		func(w *wire) { w.headers(1, fieldsOf("Echo")); w.WriteData(1, false, prefixOf(100_000)) },
	} {
		var frames bytes.Buffer
		w := &wire{Framer: http2.NewFramer(&frames, nil)}
		w.encoder = hpack.NewEncoder(&w.block)
		send(w)
		f.Add(frames.Bytes())
	}
	f.Fuzz(func(t *testing.T, frames []byte) {
		withServer(t, Config{MaxStreams: 4}, func(t *testing.T, h *harness) {
			w := h.deafWire()
			go io.CopyN(io.Discard, w.conn, 100<<10) // a client with large windows could be flooded forever
			go w.conn.Write(frames)
			synctest.Wait()
			other := h.wire()
			other.call(1, "Echo", 1)
			other.expect(t, "headers 1, data 1 6, status 1 0")
			close(h.release)
		})
	})
}

func FuzzTimeout(f *testing.F) {
	for _, text := range []string{"1H", "99999999H", "250m", "0n", "+1S", "S", "123456789S"} {
		f.Add(text)
	}
	units := map[byte]string{'H': "h", 'M': "m", 'S': "s", 'm': "ms", 'u': "us", 'n': "ns"}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := parseTimeout(text)
		last := max(len(text)-1, 0)
		if valid := last >= 1 && last <= 8 && strings.Trim(text[:last], "0123456789") == "" && units[text[last]] != ""; ok != valid {
			t.Fatalf("%q is accepted: %v", text, ok)
		}
		if !ok {
			return
		}
		want, err := time.ParseDuration(text[:last] + units[text[last]])
		if err == nil && got != want || err != nil && got < 250*365*24*time.Hour {
			t.Errorf("%q is %v", text, got)
		}
	})
}

func FuzzEscape(f *testing.F) {
	f.Add(" 100% süß\n\xff")
	f.Fuzz(func(t *testing.T, message string) {
		escaped := escape(message)
		got, err := url.PathUnescape(escaped)
		isPlain := !strings.ContainsFunc(escaped, func(r rune) bool { return r < ' ' || r > '~' }) && escaped == strings.TrimSpace(escaped)
		if err != nil || got != strings.ToValidUTF8(message, "\uFFFD") || !isPlain {
			t.Errorf("%q is escaped as %q", message, escaped)
		}
	})
}
