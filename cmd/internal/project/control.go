package project

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// ErrNotRunning means that no process has locked a data directory.
var ErrNotRunning = errors.New("no cluster is running")

// ControlURL returns the content of ControlFile, or "" unless the file is complete.
func ControlURL(dir string) string {
	text, _ := os.ReadFile(filepath.Join(dir, ControlFile))
	if line, complete := strings.CutSuffix(string(text), "\n"); complete {
		return line
	}
	return ""
}

// Await is like Describe for the cluster of a data directory, and returns its control URL. It waits for a cluster that
// has not opened its control port yet. The error is ErrNotRunning, or that of ctx.
func Await(ctx context.Context, dir string, description any) (url string, err error) {
	for IsRunning(dir) {
		if url = ControlURL(dir); Describe(ctx, url, description) == nil {
			return url, nil
		}
		if err := routine.Sleep(ctx, 50*time.Millisecond); err != nil {
			return "", err
		}
	}
	return "", ErrNotRunning
}

// Describe decodes the description of the cluster at a control URL. Package local defines its fields.
func Describe(ctx context.Context, url string, description any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/local/describe", nil)
	if err != nil {
		return err
	}
	var answer json.RawMessage
	if err := Send(request, &answer); err != nil {
		return err
	}
	var known struct{ Environ []string }
	if json.Unmarshal(answer, &known) != nil || len(known.Environ) == 0 {
		return errors.New("its port belongs to something else")
	}
	return json.Unmarshal(answer, description)
}

// Send sends a request to a control port, decodes the response, and waits for its end.
func Send(request *http.Request, result any) error {
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request) // without a proxy
	if err != nil {
		return err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(result)
	_, _ = io.Copy(io.Discard, response.Body) // the response to quit ends with an error
	return err
}
