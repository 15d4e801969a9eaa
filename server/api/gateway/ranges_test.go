package gateway

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// rangeBody returns a request for all keys, with additional fields.
func rangeBody(fields string) string {
	return `{"key":"` + base64.StdEncoding.EncodeToString([]byte("k")) + `","range_end":"bA=="` + fields + `}`
}

// A response must have the same text, whether it is sent in pieces or as a single message.
func TestRangeText(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		for _, pairs := range []int{0, 1, wholeKeys - 1, wholeKeys, wholeKeys + 1, wholeKeys + 2, 2500} {
			w.member.pairs, w.member.valueBytes = pairs, 0
			if pairs == wholeKeys+2 {
				w.member.valueBytes = firstBytes / 10 // some of the pairs from Range come again from RangeStream
			}
			for _, limit := range []int64{-1, 0, 1, wholeKeys, wholeKeys + 1, 1500, 2500} {
				request := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), Limit: limit}
				resp, err := w.member.Range(t.Context(), request)
				if err != nil {
					t.Fatal(err)
				}
				want, err := newMarshaler().Marshal(resp)
				if err != nil {
					t.Fatal(err)
				}
				w.member.calls = nil
				code, text := w.post(rangePath, rangeBody(fmt.Sprintf(`,"limit":%d`, limit)))
				if code != 200 || text != strings.ReplaceAll(string(want), ", ", ",") {
					t.Errorf("%d pairs, limit %d: %d %.300s… of %d bytes, want %.300s… of %d", pairs, limit, code, text, len(text), want, len(want))
				}
				inPieces := pairs > wholeKeys && (limit <= 0 || limit > wholeKeys)
				if len(w.member.calls) == 2 != inPieces {
					t.Errorf("%d pairs, limit %d: calls %v", pairs, limit, w.member.calls)
				}
			}
		}
		// Requests with another order, with filters, or for a count are not streamed.
		for _, fields := range []string{`,"sort_order":"DESCEND"`, `,"sort_target":"MOD"`, `,"min_mod_revision":1`, `,"count_only":true`} {
			w.member.calls = nil
			if code, _ := w.post(rangePath, rangeBody(fields)); code != 200 || len(w.member.calls) != 1 {
				t.Errorf("%s: %d, calls %v", fields, code, w.member.calls)
			}
		}
	})
}

func TestRangeErrors(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.member.pairs, w.member.compactions = 100, 2
		if code, text := w.post(rangePath, rangeBody("")); code != 200 || strings.Count(text, `"key":`) != 100 {
			t.Errorf("revision compacted between the calls: %d %s", code, text)
		}
		w.member.compactions = 1
		if code, text := w.post(rangePath, rangeBody(`,"revision":7`)); code != 400 || !strings.Contains(text, `"code":11`) {
			t.Errorf("requested revision compacted before the first pair was sent: %d %s", code, text)
		}
		w.member.failure = status.Error(codes.Unavailable, "disk on fire")
		response, err := w.client.Post("http://member"+rangePath, "", strings.NewReader(rangeBody("")))
		if err == nil {
			_, err = io.ReadAll(response.Body)
		}
		if err == nil {
			t.Error("no error for an incomplete response")
		}
	})
}

// A response must not be interrupted if the member needs long for a piece, for example because the piece waits for memory.
func TestRangePauses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.member.pairs, w.member.delay = 2500, 2*piecePatience
		transport := &http.Transport{
			Protocols:   new(http.Protocols),
			DialContext: func(context.Context, string, string) (net.Conn, error) { return w.listener.Dial(), nil },
		}
		defer transport.CloseIdleConnections()
		transport.Protocols.SetUnencryptedHTTP2(true)
		for _, client := range []*http.Client{w.client, {Transport: transport}} {
			response, err := client.Post("http://member"+rangePath, "", strings.NewReader(rangeBody("")))
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(response.Body)
			if got := strings.Count(string(text), `"key":`); err != nil || got != 2500 {
				t.Errorf("%s: %d pairs, %v", response.Proto, got, err)
			}
			response.Body.Close()
		}
	})
}

// start starts a gateway and a member in real time. The member has the given number of pairs, whose values have 1 KB.
func start(t testing.TB, pairs int) http.Handler {
	member, loopback, calls := &member{pairs: pairs, valueBytes: 1000}, bufconn.Listen(64<<10), grpc.NewServer()
	desc := pb.KV_ServiceDesc
	desc.ServiceName = strings.TrimPrefix(desc.ServiceName, "upkeep.")
	calls.RegisterService(&desc, member)
	var serving sync.WaitGroup
	serving.Go(func() { _ = calls.Serve(loopback) })
	g := New(Config{Dial: func(ctx context.Context) (net.Conn, error) { return loopback.DialContext(ctx) }})
	t.Cleanup(func() {
		g.Close()
		calls.Stop()
		serving.Wait()
	})
	return g
}

// discard is an http.ResponseWriter that discards the response.
type discard struct {
	header http.Header
	bytes  int
}

func (d *discard) Header() http.Header { return d.header }
func (d *discard) WriteHeader(int)     {}
func (d *discard) Write(b []byte) (int, error) {
	d.bytes += len(b)
	return len(b), nil
}

// Sending a range of 30 MB requires a few megabytes of memory, and some more for garbage. If the gateway held the
// whole response, it would need more than 200 MB.
func TestRangeMemory(t *testing.T) {
	const pairs, most = 30_000, 80 << 20
	// The peak includes garbage, so it must not depend on GOGC.
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	g := start(t, pairs)
	heap := func() uint64 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return stats.HeapInuse
	}
	runtime.GC()
	before, highest, done := heap(), uint64(0), make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
				highest = max(highest, heap())
			}
		}
	})
	w := &discard{header: http.Header{}}
	g.ServeHTTP(w, httptest.NewRequest("POST", rangePath, strings.NewReader(rangeBody(""))))
	close(done)
	watching.Wait()
	t.Logf("%d MB of JSON, %d MB of memory", w.bytes>>20, (highest-before)>>20)
	if w.bytes < pairs*1300 {
		t.Errorf("the response has only %d bytes", w.bytes)
	}
	if highest > before+most {
		t.Errorf("the heap has grown by %d MB", (highest-before)>>20)
	}
}

func BenchmarkRange(b *testing.B) {
	for _, pairs := range []int{1, wholeKeys, wholeKeys + 1, 100, 1000, 10_000} {
		b.Run(fmt.Sprint(pairs), func(b *testing.B) {
			g := start(b, pairs)
			b.ReportAllocs()
			for b.Loop() {
				w := httptest.NewRecorder()
				if g.ServeHTTP(w, httptest.NewRequest("POST", rangePath, strings.NewReader(rangeBody("")))); w.Code != 200 {
					b.Fatal(w.Code, w.Body)
				}
			}
		})
	}
}
