// Tab is the WebAssembly program of the playground. It passes requests from the worker to [playground.Tab], and the responses back.
// site/page/machine.js is the other side.
package main

import (
	"context"
	"io"
	"net/http"
	"runtime/debug"
	"strings"
	"syscall/js"
	"time"
	"unsafe"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/grpclog"

	"github.com/upkeep-kv/upkeep/cmd/playground"
	"github.com/upkeep-kv/upkeep/harness/control"
	"github.com/upkeep-kv/upkeep/proto/buffers"
)

// gcPercent is low, because most of the heap consists of the buffers that replace memory maps. They are mostly unused, and cost nothing.
const gcPercent = 3

// firstVariable is where the linker begins the variables of the program. Only constants are below it.
//
//go:linkname firstVariable runtime.noptrdata
var firstVariable byte

func main() {
	time.Local = time.UTC // a replay must not depend on the time zone of the browser
	debug.SetGCPercent(gcPercent)
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	experimental.SetDefaultBufferPool(&buffers.Pool{}) // gRPC's own pool would use 1 MiB for a message of 33 KiB
	cobra.EnablePrefixMatching = true                  // as in upkeepctl

	host, tab := js.Global().Get("host"), &playground.Tab{Dir: "/home", Root: "/", BasePort: 2379}
	cancels := map[int]context.CancelFunc{} // needs no lock, because goroutines are not preempted
	request := func(_ js.Value, args []js.Value) any {
		id, call := args[0].Int(), args[1]
		ctx, cancel := context.WithCancel(context.Background())
		cancels[id] = cancel
		w := &response{host: host, id: id, header: http.Header{}}
		r, err := http.NewRequestWithContext(ctx, call.Get("method").String(), "http://localhost/"+call.Get("path").String(),
			strings.NewReader(call.Get("body").String()))
		go func() {
			defer func() {
				cancel()
				delete(cancels, id)
				w.Flush()
				host.Call("end", id)
			}()
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			if user := call.Get("user"); user.Truthy() {
				r.Header.Set("Authorization", user.String())
			}
			if stream := call.Get("stream"); stream.Truthy() {
				r.Header.Set(control.StreamHeader, stream.String())
			}
			if r.URL.Path == "/freeze" {
				debug.SetGCPercent(gcPercent + 1) // a collection that is nearly due would be repeated for all views
			}
			tab.ServeHTTP(w, r)
		}()
		return nil
	}
	abort := func(_ js.Value, args []js.Value) any {
		if cancel := cancels[args[0].Int()]; cancel != nil {
			cancel()
		}
		return nil
	}
	host.Call("connect", js.FuncOf(request), js.FuncOf(abort), uintptr(unsafe.Pointer(&firstVariable)))
	select {}
}

// response passes the status and the body of a response to the worker.
type response struct {
	host   js.Value
	id     int
	header http.Header
	begun  bool
}

func (w *response) Header() http.Header { return w.header }

func (w *response) Flush() { w.WriteHeader(http.StatusOK) }

func (w *response) WriteHeader(status int) {
	if !w.begun {
		w.begun = true
		w.host.Call("head", w.id, status)
	}
}

func (w *response) Write(p []byte) (int, error) {
	w.Flush()
	chunk := js.Global().Get("Uint8Array").New(len(p))
	js.CopyBytesToJS(chunk, p)
	w.host.Call("chunk", w.id, chunk)
	return len(p), nil
}
