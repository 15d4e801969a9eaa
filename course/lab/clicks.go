package lab

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"regexp"
	"slices"
)

var (
	// changesKeys and changesCluster match the requests of the console that are not reads.
	changesKeys    = regexp.MustCompile(`/v3/kv/(put|deleterange|txn)$`)
	changesCluster = regexp.MustCompile(`/v3/(kv/compaction|lease/(grant|revoke|keepalive)|upkeep/(run|pause|resume)|` +
		`maintenance/(alarm|defragment|transfer-leadership))$`)
	// pictureCommands only stop the picture of replication, and move it on.
	pictureCommands = []string{"hold", "release", "step"}
)

// Observe returns a handler that passes the console's requests to next. For the lab, a click is like a typed command.
func (s *Session) Observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serve := func() error { next.ServeHTTP(w, r); return nil }
		if line, changes := lineOf(r); changes {
			_ = s.Typed(r.Context(), line, serve) // cannot fail
			return
		}
		next.ServeHTTP(w, r)
	})
}

// lineOf returns a line that stands for a request of the console. changes is false if the request only reads.
func lineOf(r *http.Request) (line string, changes bool) {
	switch {
	case changesKeys.MatchString(r.URL.Path):
		return "", true
	case changesCluster.MatchString(r.URL.Path):
		return "click", true
	case r.URL.Path != "/cluster/command":
		return "", false
	}
	body, _ := io.ReadAll(io.LimitReader(r.Body, maxAnswerBytes)) // after an error, the next handler fails
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
	var request struct{ Command string }
	err := json.Unmarshal(body, &request)
	return request.Command, err == nil && request.Command != "" && !slices.Contains(pictureCommands, request.Command)
}
