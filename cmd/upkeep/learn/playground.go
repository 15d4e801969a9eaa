package learn

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/upkeep-kv/upkeep/cmd/playground/site"
)

// playgroundPort is the usual port of the playground. It is fixed, because browsers keep the progress for each port.
const playgroundPort = 23790

// cachedPrefix begins the name of each playground in the user's cache.
const cachedPrefix = "playground-"

// showPlayground saves the playground, or serves it until a signal arrives. It returns the exit code.
func (o *options) showPlayground() (code int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	dir := o.save
	if dir != "" {
		err = buildPlayground(ctx, dir)
	} else {
		dir, err = findPlayground(ctx)
	}
	if ctx.Err() != nil {
		return interrupted, nil
	} else if err != nil || o.save != "" {
		return 0, err
	}
	files := http.FileServer(http.Dir(dir))
	return 0, serve(ctx, playgroundPort, "The cluster runs in the tab.",
		http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// The next release has the same address, and may have older times in its files.
			w.Header().Set("Cache-Control", "no-store")
			files.ServeHTTP(w, r)
		}))
}

// findPlayground returns the directory with the files of the playground. If they are not installed, it builds them into
// the user's cache, once for each build of this program.
func findPlayground(ctx context.Context) (string, error) {
	self, err := os.Executable()
	if err == nil {
		self, err = filepath.EvalSymlinks(self)
	}
	if err != nil {
		return "", err
	}
	for _, place := range []string{"playground", "../share/upkeep/playground"} { // in an archive, and in a package
		if dir := filepath.Join(filepath.Dir(self), place); site.IsIn(dir) {
			return dir, nil
		}
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("finding a directory for the playground: %w", err)
	}
	dir := filepath.Join(cache, "upkeep", fmt.Sprintf("%s%.8x", cachedPrefix, sha256.Sum256(program)))
	if site.IsIn(dir) {
		return dir, nil
	}
	if err := buildPlayground(ctx, dir); err != nil {
		return "", err
	}
	if err := removeOldPlaygrounds(dir); err != nil {
		fmt.Fprintln(os.Stderr, "cannot remove an old playground from the cache:", err)
	}
	return dir, nil
}

// removeOldPlaygrounds removes the playgrounds of other builds from the cache that contains the directory current. It
// keeps the newest of them, which the previous build may still be serving.
func removeOldPlaygrounds(current string) error {
	cache := filepath.Dir(current)
	entries, err := os.ReadDir(cache)
	if err != nil {
		return err
	}
	var others []fs.FileInfo
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), cachedPrefix) || entry.Name() == filepath.Base(current) {
			continue
		}
		if info, err := entry.Info(); err == nil { // otherwise another process has just removed it
			others = append(others, info)
		}
	}
	slices.SortFunc(others, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var errs []error
	for _, old := range others[min(1, len(others)):] {
		errs = append(errs, os.RemoveAll(filepath.Join(cache, old.Name())))
	}
	return errors.Join(errs...)
}

func buildPlayground(ctx context.Context, dir string) error {
	const remedy = "unpack the directory playground of a release archive next to this program"
	root := checkout()
	if root == "" {
		return errors.New("the playground is not installed, and the source of Upkeep was not found; " +
			"run this command in a checkout, or " + remedy)
	}
	if _, err := exec.LookPath("go"); err != nil {
		return errors.New("building the playground needs Go; add it to PATH, or " + remedy)
	}
	fmt.Printf("Building the playground in %s.\nThis takes a few minutes the first time.\n", dir)
	if err := site.Build(ctx, root, dir); err != nil {
		return fmt.Errorf("building the playground: %w", err)
	}
	return nil
}
