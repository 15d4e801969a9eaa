package proc

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// Get sends a GET request, and returns the status code and the body of the response. The test fails if there is no
// response.
func Get(t testing.TB, url string) (code int, text string) {
	t.Helper()
	resp, err := http.Get(url)
	return read(t, resp, err)
}

// Post is like Get, but sends a POST request.
func Post(t testing.TB, url, contentType, body string) (code int, text string) {
	t.Helper()
	resp, err := http.Post(url, contentType, strings.NewReader(body))
	return read(t, resp, err)
}

func read(t testing.TB, resp *http.Response, err error) (code int, text string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}
