package learn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/upkeep-kv/upkeep/course/scenes"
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

// servePages serves the pages of the scenes until ctx ends.
func servePages(ctx context.Context, pages map[string][]byte) error {
	const keys = "Space plays and stops, the arrow keys or a presenter's remote step, and F fills\nthe screen."
	return serve(ctx, 0, keys, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page, ok := pages[cmp.Or(strings.TrimPrefix(r.URL.Path, "/"), scenes.Index)]; ok {
			w.Header().Set("Content-Type", "text/html; charset=utf-8")
			_, _ = w.Write(page) // fails only if the browser has left
		} else {
			http.NotFound(w, r)
		}
	}))
}
