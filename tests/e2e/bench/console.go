package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// consoleViews lists the views of the console. Each of them sends requests to its member repeatedly.
var consoleViews = []string{"history", "replication", "file", "watchers", "maintenance"}

// pageFiles is the minimum number of files that the console loads. If a page has sent fewer requests, it has not loaded
// completely.
const pageFiles = 20

// console measures how the requests of clients are affected while the console is open on a member with --keys keys.
func (b *bench) console(ctx context.Context) error {
	return b.turns(func(_ int, server contender) error {
		if !server.ours {
			b.note("%s has no console", server.name)
			return nil
		}
		server.command = append(slices.Clone(server.command), "--enable-console")
		c, err := startFresh(ctx, server, b.dir, 1)
		if err != nil {
			return err
		}
		defer c.remove()
		if err := fill(ctx, c, "big", b.keys, valueBytes); err != nil {
			return err
		}
		for _, view := range consoleViews {
			asked, err := b.listen(ctx, c, view)
			if err != nil {
				return err
			}
			row := fmt.Sprintf("console: %s, %s keys", view, humanize.Comma(int64(b.keys)))
			if err := b.under(ctx, c, b.keys, row, b.again(asked.replay)); err != nil {
				return err
			}
		}
		return nil
	})
}

// session is a recording of the requests that a page has sent to its member.
type session struct {
	lasted time.Duration
	mu     sync.Mutex
	asked  []asked
}

type asked struct {
	after  time.Duration // since the page was opened
	method string
	path   string
	header http.Header
	body   []byte
}

// listen opens a view of the console in a browser for --duration and records the requests of the page. Operators run
// the browser on another machine, where it takes no processor time from the member. The measurement therefore replays
// the requests without the browser.
func (b *bench) listen(ctx context.Context, c *cluster, view string) (*session, error) {
	member, err := url.Parse(c.endpoints[0])
	if err != nil {
		return nil, err
	}
	s := &session{lasted: b.duration}
	start := time.Now()
	front := httptest.NewServer(&httputil.ReverseProxy{FlushInterval: -1, ErrorLog: log.New(io.Discard, "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(member)
		s.note(r.Out, time.Since(start))
	}})
	defer front.Close()
	profile, err := os.MkdirTemp(b.dir, "browser")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(profile)
	ctx, closeBrowser := context.WithCancel(ctx)
	browser := exec.CommandContext(ctx, "chromium", "--headless", "--no-sandbox", "--disable-gpu", "--no-first-run",
		"--disable-background-networking", "--user-data-dir="+filepath.Clean(profile), front.URL+"/console/#/"+view)
	err = browser.Start()
	if err == nil {
		routine.Sleep(ctx, b.duration)
	}
	closeBrowser()
	if err != nil {
		return nil, fmt.Errorf("the row console needs chromium: %w", err)
	}
	_ = browser.Wait() // returns an error, because the browser was killed
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.asked) < pageFiles {
		return nil, fmt.Errorf("the view %s asked its member only %d times in %v", view, len(s.asked), b.duration)
	}
	return s, nil
}

// note records a request of the page.
func (s *session) note(r *http.Request, after time.Duration) {
	one := asked{after: after, method: r.Method, path: r.URL.RequestURI(), header: r.Header.Clone()}
	if r.Body != nil {
		one.body, _ = io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(one.body))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = append(s.asked, one)
}

// replay sends the recorded requests to the member with the same timing.
func (s *session) replay(ctx context.Context, c *cluster, _ *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, s.lasted)
	defer cancel()
	start := time.Now()
	var answers sync.WaitGroup
	defer answers.Wait()
	for _, one := range s.asked {
		if routine.Sleep(ctx, one.after-time.Since(start)) != nil {
			break
		}
		r, err := http.NewRequestWithContext(ctx, one.method, c.endpoints[0]+one.path, bytes.NewReader(one.body))
		if err != nil {
			return err
		}
		r.Header = one.header
		answers.Go(func() {
			// Errors are expected, because the requests for streams end only when ctx is cancelled.
			if resp, err := http.DefaultClient.Do(r); err == nil {
				_, _ = io.Copy(io.Discard, resp.Body)
				resp.Body.Close()
			}
		})
	}
	<-ctx.Done()
	return nil
}
