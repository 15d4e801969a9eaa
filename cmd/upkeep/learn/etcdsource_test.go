package learn

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/course/etcdsource"
	"github.com/upkeep-kv/upkeep/course/etcdsource/gosource"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

// TestUpstreamVersions checks that links and `code` lead to the version of etcd that the tests compare Upkeep with.
func TestUpstreamVersions(t *testing.T) {
	required := readFile(t, filepath.Join(proc.Root(t), "tests", "e2e", "interop", "peer", "v37", "go.mod"))
	for _, name := range []string{"server/", "etcdutl/", "go.etcd.io/raft/v3/", "go.etcd.io/bbolt/"} {
		f, _ := etcdsource.Find(name)
		if !regexp.MustCompile(strings.Replace(f.Module(), "@", " ", 1) + `\s`).MatchString(required) {
			t.Errorf("the tests do not use %s; update package upstream, and the links in the manual", f.Module())
		}
	}
}

var (
	// upstreamLink matches a link, or the definition of a link, from a name to its line in a repository of etcd.
	upstreamLink = regexp.MustCompile("\\[`([\\w.]+)`\\](?:\\(|: )(https://github.com/etcd-io/[^#\\s]+)#L(\\d+)")
	ownLink      = regexp.MustCompile("\\[`([\\w.]+)`\\]\\((\\.\\./[^)]+\\.go)\\)")
	// shortLink matches a link whose address is defined elsewhere on the page.
	shortLink = regexp.MustCompile("(\\[`[\\w.]+`\\])[^(:]")
	// mixedCase matches the name of a variable, a field or a type in code font.
	mixedCase = regexp.MustCompile("`(?:\\w+\\.)?([A-Za-z][a-z]+[A-Z]\\w*)`")
)

// TestGuidedReading checks the pages that explain etcd's source. Each linked name must be declared in the linked file and line, and the
// other names in inside-etcd.md must occur in one of these files. With -rewrite, the test corrects the lines.
func TestGuidedReading(t *testing.T) {
	for _, name := range []string{"inside-etcd.md", "exercises/02-compaction.md", "exercises/08-defragmentation.md"} {
		path := filepath.Join(proc.Root(t), "docs", name)
		page, sources := readFile(t, path), ""
		if links, all := len(upstreamLink.FindAllString(page, -1)), strings.Count(page, "github.com/etcd-io/"); links != all || all == 0 {
			t.Errorf("%s: %d of %d links to etcd have a name and a line", name, links, all)
		}
		for _, m := range shortLink.FindAllStringSubmatch(page, -1) {
			if !strings.Contains(page, "\n"+m[1]+": ") {
				t.Errorf("%s: the link %s is not defined", name, m[1])
			}
		}
		for _, m := range ownLink.FindAllStringSubmatch(page, -1) {
			if lineOf(filepath.Join(filepath.Dir(path), m[2]), m[1]) == 0 {
				t.Errorf("%s: %s does not declare %s", name, m[2], m[1])
			}
		}
		corrected := upstreamLink.ReplaceAllStringFunc(page, func(link string) string {
			m := upstreamLink.FindStringSubmatch(link)
			f, ok := etcdsource.FindURL(m[2])
			if !ok {
				t.Fatalf("%s: %s is not in the reference version", name, m[2])
			}
			if !gosource.IsDownloaded(f) {
				t.Skipf("%s is not downloaded; run `make peer` first", f.Module())
			}
			sources += readFile(t, gosource.Cached(f))
			line := fmt.Sprint(lineOf(gosource.Cached(f), m[1]))
			if line == "0" {
				t.Errorf("%s: %s does not declare %s", name, m[2], m[1])
			} else if line != m[3] && !*rewrite {
				t.Errorf("%s: %s is in line %s, not %s; run this test with -rewrite", name, m[1], line, m[3])
			}
			return strings.TrimSuffix(link, m[3]) + line
		})
		if name == "inside-etcd.md" {
			for _, m := range mixedCase.FindAllStringSubmatch(ownLink.ReplaceAllString(page, ""), -1) {
				if !regexp.MustCompile(`\b` + m[1] + `\b`).MatchString(sources) {
					t.Errorf("%s: %s occurs in none of the linked files", name, m[1])
				}
			}
		}
		if *rewrite && corrected != page {
			if err := os.WriteFile(path, []byte(corrected), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// lineOf returns the line in which a file declares a function, a method such as "store.put", a type, a constant or a variable. The result is
// 0 if the file has no such declaration.
func lineOf(path, name string) int {
	if d := gosource.Find(path, name); d.Name == name {
		return d.Line
	}
	return 0
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
