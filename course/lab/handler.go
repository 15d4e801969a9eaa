package lab

import (
	"encoding/json"
	"errors"
	"net/http"
)

const maxAnswerBytes = 4 << 10

// Handler serves a session to a page:
//
//	GET  /lab         returns the State
//	POST /lab/run     {}: calls RunStep
//	POST /lab/answer  {"answer": "2"}: calls Answer, or RunStep if the answer is empty
//	POST /lab/back    {}: calls Back
//	POST /lab/skip    {}: calls Skip
//	POST /lab/hint    {}: reveals the next hint of a mission
//	POST /lab/replay  {"step": 3}: calls Replay
//	POST /lab/command {"line": "member status"}: calls Command and returns {"output": "..."}
//
// All requests except /lab/command return the new State. Errors are plain text, with status 409 if the current step
// does not allow the request, and 502 if the cluster failed. The caller is responsible for access control.
func Handler(s *Session) http.Handler {
	mux := http.NewServeMux()
	respond := func(w http.ResponseWriter, err error) {
		unexpected := new(UnexpectedError)
		switch {
		case errors.Is(err, ErrFinished), errors.Is(err, ErrQuestion), errors.Is(err, ErrNoAnswer), errors.Is(err, ErrFirst),
			errors.Is(err, ErrChoice), errors.Is(err, ErrSick):
			http.Error(w, err.Error(), http.StatusConflict)
			return
		case errors.As(err, &unexpected): // respond with the State, which contains the output of the command
		case err != nil:
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(s.State()) // fails only if the client has disconnected
	}
	// proceed responds to an action that may have led to a step whose commands the learner has already run.
	proceed := func(w http.ResponseWriter, r *http.Request, err error) {
		s.Notice(r.Context())
		respond(w, err)
	}
	mux.HandleFunc("GET /lab", func(w http.ResponseWriter, _ *http.Request) { respond(w, nil) })
	mux.HandleFunc("POST /lab/run", func(w http.ResponseWriter, r *http.Request) { respond(w, s.RunStep(r.Context())) })
	mux.HandleFunc("POST /lab/back", func(w http.ResponseWriter, r *http.Request) { respond(w, s.Back(r.Context())) })
	mux.HandleFunc("POST /lab/skip", func(w http.ResponseWriter, r *http.Request) { proceed(w, r, s.Skip(r.Context())) })
	mux.HandleFunc("POST /lab/hint", func(w http.ResponseWriter, _ *http.Request) { s.hint(); respond(w, nil) })
	mux.HandleFunc("POST /lab/replay", func(w http.ResponseWriter, r *http.Request) {
		var to Repeat
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAnswerBytes)).Decode(&to); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		respond(w, s.Replay(r.Context(), to))
	})
	mux.HandleFunc("POST /lab/command", func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Line string }
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAnswerBytes)).Decode(&request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		printed, err := s.Command(r.Context(), request.Line)
		if printed == "" && err != nil { // otherwise, the output explains the error
			printed = err.Error()
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]string{"output": printed}) // fails only if the client has disconnected
	})
	mux.HandleFunc("POST /lab/answer", func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Answer string }
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAnswerBytes)).Decode(&request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if request.Answer == "" {
			proceed(w, r, s.RunStep(r.Context()))
			return
		}
		_, err := s.Answer(r.Context(), request.Answer)
		proceed(w, r, err)
	})
	return mux
}
