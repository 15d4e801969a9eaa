package console

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/browser"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// visit is the console of a single member, which several tests share.
type visit struct {
	*browser.Page
	t      *testing.T
	member *proc.Member
	client *clientv3.Client
}

// TestAnswers checks that an answer belongs to its question, and that a view says if it shows only a part.
func TestAnswers(t *testing.T) {
	longrun.Only(t)
	member := startMembers(t, 1).Members[0]
	page, client := openView(t, member.ClientURL, "history"), member.Client()
	for _, test := range []struct {
		name string
		play func(visit)
	}{
		{"another prefix", readUnderAnotherPrefix}, {"another key", readAnotherKey}, {"long keys", nameLongKeys},
		{"dashes", copyCommandsWithDashes}, {"double click", compactOnce}, {"hot key", besideHotKey},
	} {
		if !t.Run(test.name, func(t *testing.T) { test.play(visit{page.For(t), t, member, client}) }) {
			return
		}
	}
}

// expectRows waits until the grid has exactly the given rows.
func expectRows(page *browser.Page, names ...string) {
	page.Wait(fmt.Sprint("the rows ", names), fmt.Sprintf(
		`[...document.querySelectorAll(".names li")].map((li) => li.textContent).join() === %q`,
		strings.Join(names, ",")))
}

func search(page *browser.Page, prefix string, rows ...string) {
	page.Fill("input[type=search]", prefix)
	expectRows(page, rows...)
}

// delayAnswers keeps the responses to a path from the page until release is called.
func delayAnswers(page *browser.Page, path string) (release func()) {
	page.Eval(fmt.Sprintf(`((send, { promise, resolve }) => {
		window.release = () => { window.fetch = send; resolve(); };
		window.fetch = (to, options) => send(to, options).finally(() => to.endsWith(%q) && promise);
	})(fetch, Promise.withResolvers())`, path))
	return func() { page.Eval("release()") }
}

func readUnderAnotherPrefix(v visit) {
	const noAnswer = `!document.querySelector(".answer")`
	mustPut(v.t, v.client, "a", "first")
	mustPut(v.t, v.client, "b", "second")
	search(v.Page, "a", "a")
	v.Click(".revision", "3")
	v.Click(".panel button", "Read")
	v.Wait("the answer", `document.querySelector(".answer")?.textContent === "afirst"`)
	search(v.Page, "b", "b")
	v.Wait("the end of the answer", noAnswer)

	// An answer that arrives after the change is not shown either.
	release := delayAnswers(v.Page, "kv/range")
	v.Click(".panel button", "Read")
	v.Wait("a disabled button", `document.querySelector("[aria-disabled]")?.textContent === "Read"`)
	search(v.Page, "a", "a")
	v.Wait("an enabled button", `!document.querySelector("[aria-disabled]")`)
	release()
	command(v.Page, "get b --prefix --rev=3")
	v.Wait("no answer", noAnswer)
	v.Click(".panel button", "Close")
}

func readAnotherKey(v visit) {
	v.Click("nav a", "Replication")
	v.Click("summary", "Read from every member")
	v.Fill(".reads input", "a")
	v.Press("Enter")
	v.See("first @ 3")
	v.Fill(".reads input", "b")
	v.Wait("the end of the answer", `!document.querySelector(".reads").textContent.includes("first")`)
	v.Click("nav a", "History")
}

func nameLongKeys(v visit) {
	long := strings.Repeat("x", 250)
	middle := long + "4" + long
	keys := []string{long + "1", long + "2", long + "3" + long, middle + "1" + long, middle + "2" + long}
	var revision int64
	for _, key := range keys {
		revision = mustPut(v.t, v.client, key, "v")
	}
	v.Fill("input[type=search]", "x")
	v.Click(".revision", fmt.Sprint(revision))
	v.Wait("the command", `document.querySelector(".panel .line").textContent.includes("get x")`)
	v.Click(".panel button", "Read")
	for _, names := range []string{".names li", ".answer dt"} {
		v.Wait("different texts in "+names, fmt.Sprintf(
			`new Set([...document.querySelectorAll(%q)].map((it) => it.textContent)).size === %d`, names, len(keys)))
	}
	v.Click(".change", "v")
	v.Wait("the whole key", `document.querySelector("[aria-label=Key].content")?.textContent === "`+keys[0]+`"`)
	saveScreen(v.t, v.Page, "long-keys")
	v.Click(".panel button", "Close")
}

// runCommand runs the last command of the page in a shell, and returns its output.
func (v visit) runCommand() string {
	v.t.Helper()
	proc.Needs(v.t, "bash")
	cmd := exec.Command("bash", "-o", "pipefail", "-c",
		v.Eval(`[...document.querySelectorAll("footer li code")].at(-1).textContent`).(string))
	programs := filepath.Dir(proc.Build(v.t, "upkeepctl"))
	cmd.Env = append(os.Environ(), "ETCDCTL_ENDPOINTS="+v.member.ClientURL,
		"PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"))
	return proc.Run(v.t, cmd)
}

func copyCommandsWithDashes(v visit) {
	// The page has the first value, and must read the second one again.
	for key, value := range map[string]string{"-k": "\xff\x00", "-long": strings.Repeat("\xff", 500)} {
		mustPut(v.t, v.client, key, value)
		mustPut(v.t, v.client, key, "new")
		search(v.Page, key, key)
		v.Click(".change.created", "")
		v.Click(".panel button", "Restore this value")
		command(v.Page, key)
		mustPut(v.t, v.client, key, "newer")
		v.runCommand()
		got, err := v.client.Get(v.t.Context(), key)
		if err != nil || string(got.Kvs[0].Value) != value {
			v.t.Errorf("after the command for %s: %v, %v", key, got, err)
		}
	}
	search(v.Page, "-", "-k", "-long")
	v.Click("button.revision", fmt.Sprint(mustPut(v.t, v.client, "-k", "last")))
	v.Click(".panel .main", "Read")
	command(v.Page, "--prefix")
	if got := v.runCommand(); !strings.HasPrefix(got, "-k\nlast\n") {
		v.t.Errorf("the command for the read prints %q", got)
	}
	v.Click(".panel button", "Close")
}

func compactOnce(v visit) {
	v.Focus(".handle")
	v.Press("End")
	v.DoubleClick(".panel button", "Compact")
	command(v.Page, "compact")
	mustPut(v.t, v.client, "a", "later")
	v.Click("nav a", "File")
	release := delayAnswers(v.Page, "kv/compaction")
	v.Click(".steps button", "Compact")
	v.Press("Enter", "Enter")
	release()
	command(v.Page, "compact")
	v.Click("footer > button", "All")
	v.See("once, in each terminal")
	if got := v.Eval(`document.querySelector("footer").textContent.match(/ctl compact/g).length`); got != 2.0 {
		v.t.Errorf("two buttons have started %v compactions", got)
	}
	v.Click("footer > button", "Less")
	v.Click("nav a", "History")
}

// besideHotKey changes one key more often than a response has room for.
func besideHotKey(v visit) {
	mustPut(v.t, v.client, "k/cfg", "setting")
	mustPut(v.t, v.client, "k/gone", "v")
	if _, err := v.client.Delete(v.t.Context(), "k/gone"); err != nil {
		v.t.Fatal(err)
	}
	for range 2400 {
		mustPut(v.t, v.client, "k/hot", "beat")
	}
	search(v.Page, "k/", "cfg", "gone", "hot")
	v.See("3 keys, the latest 160 changes (there are more)")
	v.See("deleted at revision")
	v.Click(".reminder", "setting")
	v.See("keeps this change, because it is current")
	saveScreen(v.t, v.Page, "hot-key")
}
