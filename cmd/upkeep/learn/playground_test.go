package learn

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestInstalledPlayground puts the files where an archive and a package have them. There is no Go to build them.
func TestInstalledPlayground(t *testing.T) {
	for _, place := range []string{"bin/playground", "share/upkeep/playground"} {
		root := t.TempDir()
		program, files := filepath.Join(root, "bin", "upkeep"), filepath.Join(root, place)
		err := errors.Join(os.MkdirAll(filepath.Dir(program), 0o700), os.MkdirAll(files, 0o700))
		if err != nil {
			t.Fatal(err)
		}
		proc.Run(t, exec.Command("cp", proc.Build(t, "upkeep"), program))
		learn := func() *exec.Cmd {
			cmd := exec.CommandContext(t.Context(), program, "learn", "--browser")
			cmd.Env = []string{"HOME=" + root}
			return cmd
		}
		if out, err := learn().CombinedOutput(); err == nil || !strings.Contains(string(out), "next to this program") {
			t.Errorf("without the files: %v\n%s", err, out)
		}
		if err := os.WriteFile(filepath.Join(files, "contents.json"), []byte(place), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fetchFrom(t, learn(), "contents.json"); got != place {
			t.Errorf("with the files in %s, the server answers %q", place, got)
		}
	}
}

func TestOldPlaygroundsAreRemoved(t *testing.T) {
	cache := t.TempDir()
	oldestFirst := []string{"programs", "playground-current", "playground-c", "playground-a", "playground-b"}
	for i, name := range oldestFirst {
		dir, built := filepath.Join(cache, name), time.Unix(int64(1000*(i+1)), 0)
		if err := os.MkdirAll(filepath.Join(dir, "console"), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(dir, built, built); err != nil {
			t.Fatal(err)
		}
	}
	if err := removeOldPlaygrounds(filepath.Join(cache, "playground-current")); err != nil {
		t.Fatal(err)
	}
	left, err := fs.Glob(os.DirFS(cache), "*")
	if want := []string{"playground-b", "playground-current", "programs"}; err != nil || !slices.Equal(left, want) {
		t.Errorf("the cache has %v, want %v (error: %v)", left, want, err)
	}
}

// fetchFrom starts a program, and returns a file below the address that it prints.
func fetchFrom(t *testing.T, cmd *exec.Cmd, name string) string {
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.Contains(lines.Text(), "http://127.0.0.1:") {
	}
	response, err := http.Get(strings.TrimSpace(lines.Text()) + name)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
