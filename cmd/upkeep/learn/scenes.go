package learn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/learn/internal/scenes"
)

// showScenes records the scenes. It then saves their pages, or serves them until a signal arrives. It returns the exit code.
func (o *options) showScenes() (code int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir, err := newDir(scenes.MostMembers)
	if err != nil {
		return 1, err
	}
	fmt.Println("Recording the scenes, each on a cluster of its own. This takes a few seconds.")
	recorded, err := scenes.Record(ctx, dir)
	if err = errors.Join(err, os.RemoveAll(dir)); ctx.Err() != nil {
		return interrupted, nil
	} else if err != nil {
		return 1, err
	}
	pages := scenes.Pages(recorded)
	if o.save == "" {
		return 0, servePages(ctx, pages)
	}
	written, err := scenes.Save(pages, o.save)
	if err != nil {
		return 1, err
	}
	fmt.Printf("Wrote %d pages; %d were up to date. Open %s in a browser.\n", len(written), len(pages)-len(written), filepath.Join(o.save, scenes.Index))
	return 0, nil
}

// servePages serves the pages to browsers on this machine until ctx ends. They contain nothing secret and control nothing, so there is no
// token.
func servePages(ctx context.Context, pages map[string][]byte) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), scenes.Index)
		if code, message := control.Refusal(r); code != 0 {
			http.Error(w, message, code)
		} else if page, ok := pages[name]; ok {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			_, _ = w.Write(page) // fails only if the browser has left
		} else {
			http.NotFound(w, r)
		}
	})}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	fmt.Printf("Open this page in a browser on this machine:\n\n  http://%s/\n\n", l.Addr())
	fmt.Println("Space plays and stops, the arrow keys or a presenter's remote step, and F fills\nthe screen. Ctrl-C ends this program.")
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
