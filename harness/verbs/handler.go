package verbs

import (
	"encoding/json"
	"errors"
	"net/http"
)

// Handler serves the verbs of a cluster over HTTP:
//
//	POST /kill/2                 {"message": "m2 was killed"}
//	GET  /status                 a Status
//	POST /kill/7                 404 {"error": "there is no member 7; the members are m1, m2, m3"}
func Handler(c Cluster) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, r *http.Request) {
		status, err := c.Status(r.Context())
		if err != nil {
			Refuse(w, err)
			return
		}
		answer(w, http.StatusOK, status)
	})
	mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		command, err := ParseRequest(r.URL.Path, r.URL.Query())
		if err == nil {
			err = Supported(c, command)
		}
		if err != nil {
			Refuse(w, err)
			return
		}
		command.FromProgram = true
		said, err := c.Do(r.Context(), command)
		if err != nil {
			Refuse(w, err)
			return
		}
		answer(w, http.StatusOK, map[string]string{"message": said})
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		Refuse(w, &Error{http.StatusMethodNotAllowed, "commands are POST requests, such as POST /kill/2; GET /status describes the cluster"})
	})
	return mux
}

// Supported returns an error if a cluster does not know a command.
func Supported(c Cluster, command Command) error {
	if v := find(command.Verb); v == nil || !c.Supports(*v) {
		return Impossible("%s is not possible with processes; it needs the clock, the disks or the network of `upkeep local --virtual`", command.Verb)
	}
	return nil
}

// Refuse answers a request with an error.
func Refuse(w http.ResponseWriter, err error) {
	code := http.StatusInternalServerError
	if e := new(Error); errors.As(err, &e) {
		code = e.Code
	}
	answer(w, code, map[string]string{"error": err.Error()})
}

func answer(w http.ResponseWriter, code int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(value) // an error means that the client has disconnected
}
