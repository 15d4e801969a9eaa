package control

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/server/api/console"
)

// Member is a member and the state of its process.
type Member struct {
	Number int    `json:"number"`
	Name   string `json:"name"`
	// State is "exited", "starting", "serving", "paused" or "stopping".
	State string `json:"state"`
	// Cut is set while the member is cut off from all other members.
	Cut       bool   `json:"cut"`
	ClientURL string `json:"client_url"`
	PeerURL   string `json:"peer_url"`
	DataDir   string `json:"data_dir"`
	PID       int    `json:"pid"`
}

// Cluster controls the processes of a cluster. Its methods may be called concurrently.
type Cluster interface {
	Members(context.Context) ([]Member, error)
	// Command runs a command as if it had been typed into the terminal, and returns its output.
	Command(ctx context.Context, line string) (string, error)
}

// Recorder is a Cluster that records what its members do.
type Recorder interface {
	// Recording returns the events after the one with the given number, in the format that the page expects.
	Recording(ctx context.Context, after int) (any, error)
}

// Holder is a Cluster whose time can be stopped.
type Holder interface {
	// Hold stops time until ctx ends or a command lets time run. It calls say with a message for the user once time has
	// stopped, and again if time continues because ctx has ended.
	Hold(ctx context.Context, say func(string)) error
}

// Observer is a Config.Lab that sees the requests with which the page can change the cluster.
type Observer interface {
	// Observe returns a handler that passes each request to next.
	Observe(next http.Handler) http.Handler
}

// Config configures the console. Cluster and Token are required.
type Config struct {
	Cluster Cluster
	Token   string
	// Program is the command that starts upkeepctl, as shown on the page.
	Program string
	// TLS is used for connections to the members; nil means no TLS.
	TLS *tls.Config
	// Lab serves /lab and the paths below it; nil means that there is no lab.
	Lab http.Handler
	// Patience is how long a request waits for the list of members, before the page is told to send it again later. In
	// virtual time, that list is not available while a command runs. 0 means no limit.
	Patience time.Duration
}

// Handler returns the handler for the page and for everything that the page calls.
func (c Config) Handler() http.Handler {
	mux, page := http.NewServeMux(), console.Page(console.Settings{Control: true, Version: server.Version, Program: c.Program, Lab: c.Lab != nil})
	held := &streams{stalled: map[string]chan struct{}{}}
	observed := func(next http.Handler) http.Handler { return next }
	if o, ok := c.Lab.(Observer); ok {
		observed = o.Observe
	}
	mux.Handle("/", page)
	mux.Handle("GET /cluster", c.withToken(http.HandlerFunc(c.members)))
	mux.Handle("POST /cluster/command", c.withToken(observed(http.HandlerFunc(c.command))))
	mux.Handle("/members/{number}/v3/", c.withToken(observed(c.forward(held))))
	mux.Handle("POST /streams/{name}", c.withToken(http.HandlerFunc(held.serve)))
	if r, ok := c.Cluster.(Recorder); ok {
		mux.Handle("GET /recording", c.withToken(recording(r)))
	}
	if h, ok := c.Cluster.(Holder); ok {
		mux.Handle("POST /cluster/hold", c.withToken(hold(h)))
	}
	if c.Lab != nil {
		mux.Handle("/lab", c.withToken(c.Lab))
		mux.Handle("/lab/", c.withToken(c.Lab))
	}
	return onlyLocal(mux)
}

func (c Config) members(w http.ResponseWriter, r *http.Request) {
	if members, ok := c.list(w, r); ok {
		answer(w, map[string]any{"members": members, "time": time.Now().UnixMilli()})
	}
}

// BusyHeader is in the response to a request that has had no effect, because a command is running.
const BusyHeader = "Upkeep-Console-Busy"

// list returns the members. If it cannot, it answers the request and returns false.
func (c Config) list(w http.ResponseWriter, r *http.Request) ([]Member, bool) {
	ctx := r.Context()
	if c.Patience > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, c.Patience)
		defer cancel()
	}
	members, err := c.Cluster.Members(ctx)
	switch {
	case err == nil:
		return members, true
	case ctx.Err() != nil:
		w.Header().Set(BusyHeader, "true")
		http.Error(w, "A command is running. Try again later.", http.StatusServiceUnavailable)
	default:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
	return nil, false
}

func recording(of Recorder) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		after, err := strconv.Atoi(cmp.Or(r.FormValue("after"), "0"))
		if err != nil {
			http.Error(w, "after must be the number of an event", http.StatusBadRequest)
			return
		}
		recorded, err := of.Recording(r.Context(), after)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		answer(w, recorded)
	})
}

// hold returns a handler that stops time until the page closes the connection. Time therefore cannot stay stopped after
// the page was closed.
func hold(of Holder) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := of.Hold(r.Context(), func(text string) {
			answer(w, map[string]string{"text": text})
			_ = http.NewResponseController(w).Flush() // fails only if the page is gone
		}); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		}
	})
}

const maxCommandBytes = 4 << 10

func (c Config) command(w http.ResponseWriter, r *http.Request) {
	var request struct{ Command string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxCommandBytes)).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	text, err := c.Cluster.Command(r.Context(), request.Command)
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	answer(w, map[string]string{"text": text})
}

func answer(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(value) // fails only if the client has disconnected
}
