package learn

import (
	"net/http"
	"sync/atomic"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// page serves the lab to the console. The console is already open while the cluster starts, so the session is set
// later, by the method serve.
type page struct {
	session atomic.Pointer[lab.Session]
	// again has capacity 1, and is signaled when the learner wants to repeat a question on a clean cluster.
	again chan struct{}
	// address is that of the previous cluster's console, or "".
	address string
}

func (p *page) serve(s *lab.Session) { p.session.Store(s) }

func (p *page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s := p.session.Load()
	switch {
	case s == nil:
		http.Error(w, "the cluster is starting", http.StatusServiceUnavailable)
		return
	case r.Method == http.MethodPost && r.URL.Path == "/lab/again":
		w.WriteHeader(http.StatusAccepted)
		_ = http.NewResponseController(w).Flush() // the signal ends this server
		routine.Signal(p.again)
		return
	}
	lab.Handler(s).ServeHTTP(w, r)
}

// Observe implements control.Observer.
func (p *page) Observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s := p.session.Load(); s != nil {
			s.Observe(next).ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
