package httpapi

import (
	"encoding/json"
	"expvar"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"google.golang.org/grpc/status"
)

// handleDebug serves /debug/. Its pages show the command line and parts of the memory, so they are only for the clients
// that the member serves.
func (c Config) handleDebug(mux *http.ServeMux) {
	pages := http.NewServeMux()
	pages.HandleFunc("/debug/vars", c.vars)
	c.handleProfiles(pages)
	mux.HandleFunc("/debug/", func(w http.ResponseWriter, r *http.Request) {
		if c.CheckClient != nil {
			if err := c.CheckClient(r.Context(), r.RemoteAddr); err != nil {
				http.Error(w, status.Convert(err).Message(), http.StatusForbidden)
				return
			}
		}
		pages.ServeHTTP(w, r)
	})
}

// vars writes the variables of the process (cmdline, memstats) and those of this member as one JSON object, sorted by name.
func (c Config) vars(w http.ResponseWriter, _ *http.Request) {
	texts := map[string]string{}
	expvar.Do(func(kv expvar.KeyValue) { texts[kv.Key] = kv.Value.String() })
	for name, value := range c.State.Vars() {
		text, err := json.Marshal(value)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		texts[name] = string(text)
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	for i, name := range slices.Sorted(maps.Keys(texts)) {
		open := ",\n"
		if i == 0 {
			open = "{\n"
		}
		_, _ = fmt.Fprintf(w, "%s%q: %s", open, name, texts[name])
	}
	_, _ = fmt.Fprint(w, "\n}\n")
}
