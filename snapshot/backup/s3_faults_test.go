package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	mrand "math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// faults is a proxy between a client and a real S3 server. It forwards the host name, so that signatures remain valid.
type faults struct {
	*httptest.Server
	proxy *httputil.ReverseProxy

	mu sync.Mutex // guards the rest
	// answer, if set, is called for each request. If it returns true, it has answered the request itself.
	answer func(http.ResponseWriter, *http.Request) bool
	// cut is the number of bytes after which a response is interrupted. 0 means never.
	cut int64
	// sent is the total size of all responses in bytes.
	sent int64
	// requests is the number of requests received.
	requests int
}

func startFaults(t *testing.T, g *gateway) *faults {
	t.Helper()
	target, err := url.Parse("http://" + g.host())
	must(t, err)
	f := &faults{proxy: &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Host = r.In.Host
	}}}
	f.Server = httptest.NewServer(f)
	t.Cleanup(f.Close)
	return f
}

func (f *faults) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	answer, cut := f.answer, f.cut
	f.requests++
	f.mu.Unlock()
	if answer != nil && answer(w, r) {
		return
	}
	f.proxy.ServeHTTP(&cutWriter{ResponseWriter: w, faults: f, left: cut, cuts: cut > 0}, r)
}

// set changes the faults and resets the counters.
func (f *faults) set(cut int64, answer func(http.ResponseWriter, *http.Request) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cut, f.answer, f.sent, f.requests = cut, answer, 0, 0
}

func (f *faults) counted() (sent int64, requests int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sent, f.requests
}

func (f *faults) store(t *testing.T) backup.Store {
	t.Helper()
	return store(t, fmt.Sprintf("s3://%s/prod?endpoint=%s&region=us-east-1&path-style=true", bucketName, f.URL))
}

type cutWriter struct {
	http.ResponseWriter
	faults *faults
	left   int64
	cuts   bool
}

func (w *cutWriter) Write(p []byte) (int, error) {
	if w.cuts && int64(len(p)) > w.left {
		p = p[:w.left]
	}
	n, err := w.ResponseWriter.Write(p)
	w.faults.mu.Lock()
	w.faults.sent += int64(n)
	w.faults.mu.Unlock()
	if w.left -= int64(n); w.cuts && w.left == 0 {
		_ = http.NewResponseController(w.ResponseWriter).Flush()
		panic(http.ErrAbortHandler) // closes the connection
	}
	return n, err
}

// refuseFirst returns a handler that refuses the first request of each kind, before reading all of its body. S3 expects
// clients to retry after such a response.
func refuseFirst(status int, code string) func(http.ResponseWriter, *http.Request) bool {
	var mu sync.Mutex
	seen := map[string]bool{}
	return func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodHead && status/100 == 4 && status != http.StatusTooManyRequests {
			return false // the response to a HEAD request has no body, so it cannot contain an error code
		}
		query := r.URL.Query()
		kind := fmt.Sprint(r.Method, r.URL.Path, query.Has("uploads"), query.Has("uploadId"), query.Get("partNumber"))
		mu.Lock()
		first := !seen[kind]
		seen[kind] = true
		mu.Unlock()
		if !first {
			return false
		}
		_, _ = io.CopyN(io.Discard, r.Body, 100<<10)
		if code == "" {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>once more, please</Message></Error>", code)
		return true
	}
}

// TestBucketAsksAgain checks that each request is retried after a broken connection, and after a response that calls
// for a retry, whatever its status.
func TestBucketAsksAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	for _, c := range []struct {
		status int
		code   string
	}{
		{400, "RequestTimeout"}, {403, "RequestTimeTooSkewed"}, {503, "SlowDown"}, {500, "InternalError"}, {400, "ThrottlingException"},
		{429, "TooManyRequests"}, {400, "IncompleteBody"}, {409, "OperationAborted"}, {0, ""},
	} {
		t.Run(fmt.Sprint(c.status, c.code), func(t *testing.T) {
			f.set(0, refuseFirst(c.status, c.code))
			testStore(t, f.store(t), 6<<20)
			s := f.store(t)
			for _, o := range []string{"b", "c"} {
				must(t, s.Delete(context.Background(), o))
			}
		})
	}
}

func TestPermanentErrorsAreNotRetried(t *testing.T) {
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	f.set(0, func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, "<Error><Code>AccessDenied</Code></Error>")
		return true
	})
	s := f.store(t)
	err := s.Put(context.Background(), "a", 1, func(w io.Writer) error { _, err := w.Write([]byte("a")); return err })
	if _, requests := f.counted(); err == nil || !strings.Contains(err.Error(), "access is denied") || requests != 1 {
		t.Errorf("after %d requests: %v", requests, err)
	}
}

// putContent stores random data as the object "big".
func putContent(t *testing.T, s backup.Store, seed byte) string {
	t.Helper()
	content := make([]byte, 20<<20)
	mrand.NewChaCha8([32]byte{seed}).Read(content)
	must(t, s.Put(context.Background(), "big", int64(len(content)), func(w io.Writer) error { _, err := w.Write(content); return err }))
	return string(content)
}

// TestInterruptedDownloadContinues checks that an interrupted download continues where it stopped, even if the
// connection breaks more often than a request is retried.
func TestInterruptedDownloadContinues(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	s := f.store(t)
	content := putContent(t, s, 1)
	f.set(1<<20, nil)
	r, err := s.Get(context.Background(), "big")
	if readAll(t, r, err) != content {
		t.Error("the downloaded data differs from the uploaded data")
	}
	if sent, requests := f.counted(); sent > int64(len(content))*11/10 || requests < 20 {
		t.Errorf("%d bytes were sent in %d responses for an object of %d bytes", sent, requests, len(content))
	}
	// An interrupted list is requested again.
	broken := false
	f.set(0, func(w http.ResponseWriter, _ *http.Request) bool {
		first := !broken
		broken = true
		if first {
			w.Header().Set("Content-Length", "1000")
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>prod/b")
		}
		return first
	})
	if objects, err := s.List(context.Background()); err != nil || len(objects) != 1 || objects[0].Name != "big" {
		t.Errorf("%v, %v", objects, err)
	}
}

// TestDownloadOfAnotherObject checks that a download does not combine parts of two different objects.
func TestDownloadOfAnotherObject(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	s := f.store(t)
	putContent(t, s, 1)
	f.set(1<<20, nil)
	r, err := s.Get(context.Background(), "big")
	must(t, err)
	defer r.Close()
	_, err = io.CopyN(io.Discard, r, 1<<20)
	must(t, err)
	f.set(0, nil)
	putContent(t, s, 2)
	if _, err = io.Copy(io.Discard, r); err == nil || !strings.Contains(err.Error(), "big from byte 1048576 on: the object was replaced") {
		t.Errorf("%v", err)
	}
	// The object is deleted during the download.
	f.set(1<<20, nil)
	r, err = s.Get(context.Background(), "big")
	must(t, err)
	defer r.Close()
	must(t, s.Delete(context.Background(), "big"))
	if _, err = io.Copy(io.Discard, r); !errors.Is(err, backup.ErrNotExist) {
		t.Errorf("%v", err)
	}
}

// TestDownloadGivesUp checks that a download fails if no more data arrives.
func TestDownloadGivesUp(t *testing.T) {
	g := startGateway(t)
	g.makeBucket()
	f := startFaults(t, g)
	s := f.store(t)
	putContent(t, s, 1)
	f.set(1<<20, nil)
	r, err := s.Get(context.Background(), "big")
	must(t, err)
	defer r.Close()
	f.set(0, func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) })
	started := time.Now()
	n, err := io.Copy(io.Discard, r)
	if err == nil || !strings.Contains(err.Error(), "server is up") || n != 1<<20 {
		t.Errorf("after %d bytes: %v", n, err)
	}
	// The download tries six times, but the first request came before f.set reset the counter.
	if _, requests := f.counted(); requests != 5 {
		t.Errorf("%d requests in %v", requests, time.Since(started))
	}
}

// TestBucketRegionIsLearnt checks that a client without permission to ask for the region learns it from a refused
// request, even from a write.
func TestBucketRegionIsLearnt(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	for _, code := range []string{"AuthorizationHeaderMalformed", "AccessDenied"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			switch {
			case r.URL.Query().Has("location"):
				w.WriteHeader(http.StatusForbidden)
				fmt.Fprint(w, "<Error><Code>AccessDenied</Code></Error>")
			case !strings.Contains(r.Header.Get("Authorization"), "/eu-north-9/"):
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprintf(w, "<Error><Code>%s</Code><Region>eu-north-9</Region></Error>", code)
			default:
				w.Header().Set("ETag", `"1"`)
			}
		}))
		defer server.Close()
		s := store(t, fmt.Sprintf("s3://%s?endpoint=%s&path-style=true", bucketName, server.URL))
		err := s.Put(context.Background(), "a", 1, func(w io.Writer) error { _, err := w.Write([]byte("a")); return err })
		if err != nil {
			t.Errorf("%s: %v", code, err)
		}
	}
}
