package control

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// StreamHeader is the header in which the page names a request, so that it can stall the response.
const StreamHeader = "Upkeep-Console-Stream"

// streams stalls responses, so that a member sees a client that has stopped reading. A page cannot do this by itself,
// because browsers keep reading and buffer tens of megabytes.
type streams struct {
	mu sync.Mutex
	// stalled maps the name of each stalled response to a channel, which is closed when the stall ends.
	stalled map[string]chan struct{}
}

// serve handles POST /streams/NAME. The body {"stalled": true} stalls the response with this name, and the body
// {"stalled": false} lets it continue.
func (s *streams) serve(w http.ResponseWriter, r *http.Request) {
	var request struct{ Stalled bool }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCommandBytes)).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.set(r.PathValue("name"), request.Stalled)
	answer(w, request)
}

func (s *streams) set(name string, stalled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch open := s.stalled[name]; {
	case stalled && open == nil:
		s.stalled[name] = make(chan struct{})
	case !stalled && open != nil:
		close(open)
		delete(s.stalled, name)
	}
}

// pass blocks while the response with this name is stalled. It returns an error if ctx ends first.
func (s *streams) pass(ctx context.Context, name string) error {
	s.mu.Lock()
	open := s.stalled[name]
	s.mu.Unlock()
	if open == nil {
		return nil
	}
	return routine.Await(ctx, open)
}

// hold wraps the body of a response from a member, so that reads from it block while the response is stalled.
func (s *streams) hold(r *http.Response) {
	if name := r.Request.Header.Get(StreamHeader); name != "" {
		r.Body = &heldBody{r.Body, s, r.Request.Context(), name}
	}
}

type heldBody struct {
	io.ReadCloser
	streams *streams
	ctx     context.Context
	name    string
}

// Read waits after it has read, because a stall usually begins while a read waits for the next event.
func (b *heldBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err := b.streams.pass(b.ctx, b.name); err != nil {
		return 0, err
	}
	return n, err
}

func (b *heldBody) Close() error {
	b.streams.set(b.name, false)
	return b.ReadCloser.Close()
}
