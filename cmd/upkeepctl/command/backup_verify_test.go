package command

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// readOnlyBucket serves a directory as a bucket in which one file is archived, and returns its location.
func readOnlyBucket(t *testing.T, dir, archived string) string {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := filepath.Join(dir, strings.TrimPrefix(r.URL.Path, "/bucket")); {
		case r.Method == http.MethodPut, r.Method == http.MethodDelete:
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case r.Method == http.MethodGet && path == archived:
			http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
		case path != dir:
			http.ServeFile(w, r, path)
		default:
			entries, _ := os.ReadDir(dir) // after an error, the test misses its backups
			fmt.Fprint(w, "<ListBucketResult>")
			for _, e := range entries {
				if info, err := e.Info(); err == nil {
					fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", e.Name(), info.Size())
				}
			}
			fmt.Fprint(w, "</ListBucketResult>")
		}
	}))
	t.Cleanup(server.Close)
	return "s3://bucket?region=test&path-style=true&endpoint=" + server.URL
}

func TestVerifyWithReadOnlyAccess(t *testing.T) {
	dir := t.TempDir()
	inVirtualTime(t, func(t *testing.T, _ *network) {
		c := cluster.Start(t, cluster.Members(1), backupsTo(dir))
		runAt(t, c, "backup run --full")
		c.Put("k", "v")
		runAt(t, c, "backup run --full")
	})
	data, _ := filepath.Glob(filepath.Join(dir, "*.db*")) // the pattern is valid
	location := readOnlyBucket(t, dir, data[0])
	verify := func(flag string, want int, parts ...string) {
		t.Helper()
		var said strings.Builder
		args := []string{"backup", "verify", "--repository", location, flag}
		if code := Run(args, strings.NewReader(""), &said, &said); code != want {
			t.Errorf("%s: exit code %d: %s", flag, code, &said)
		}
		mustSay(t, said.String(), append(parts, "Warning: the result is not stored")...)
	}
	verify("--scratch="+t.TempDir(), exitOK, ": good, restored")
	verify("--read-only", exitOK, ": good, read")
	verify("--all", exitError, ": not verified", ": good", "restore-object")
	if err := os.Truncate(data[len(data)-1], 1); err != nil {
		t.Fatal(err)
	}
	verify("--read-only", exitError, ": BAD")
}
