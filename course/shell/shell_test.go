package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// newShell returns a shell in which the command kill raises $rev.
func newShell(t *testing.T, addresses ...string) *Shell {
	dir, rev := t.TempDir(), 1
	return New(Config{
		Root: dir, Dir: dir, Addresses: func() []string { return addresses },
		Commands: map[string]Command{"kill": func(context.Context, *Call) error { rev++; return nil }},
		Variable: func(name string) func(context.Context) string {
			if name != "rev" {
				return nil
			}
			return func(context.Context) string { return strconv.Itoa(rev) }
		},
	})
}

func prints(t *testing.T, s *Shell, script, want string) {
	t.Helper()
	var out strings.Builder
	if err := s.Run(t.Context(), script, Terminal{Out: &out}); err != nil || out.String() != want {
		t.Errorf("%s\nhas printed %q instead of %q: %v", script, &out, want, err)
	}
}

func refuses(t *testing.T, s *Shell, script, want string) {
	t.Helper()
	var out strings.Builder
	if err := s.Run(t.Context(), script, Terminal{Out: &out}); err == nil || strings.Count(out.String(), want) != 1 {
		t.Errorf("%.100s\nhas printed %.300q, and must fail with %q: %v", script, &out, want, err)
	}
}

func TestScripts(t *testing.T) {
	for script, want := range map[string]string{
		`echo '$revenue' "{\"n\":1}"; echo /app/*`:                                     "$revenue {\"n\":1}\n/app/*\n",
		"# a guide\r\n$ echo a \\\r\n b\r\nIt's output\r\n$ cat <<E\n$ c\nE\n$ echo d": "a b\n$ c\nd\n",

		"Compact etcd's history (or not):\necho prose\n\n$ echo a\nOK\n  $ echo 'b'": "a\nb\n",
		"cat <<E\n$ a\nE\necho b": "$ a\nb\n",

		`kill 1 | cat && echo $rev $((rev + 1)) ${rev}0`:         "2 3 20\n",
		`rev=$rev; kill 1; echo $rev`:                            "1\n",
		`(rev=7; echo $rev); sh -c 'rev=8'; kill 1; echo $rev`:   "7\n2\n",
		`rev=7 sh -c 'echo $rev'; kill 1; echo $rev`:             "7\n2\n",
		`f() { local rev=7; echo $rev; }; f; kill 1; echo $rev`:  "7\n2\n",
		`for rev in 7; do echo $rev; done; unset rev; echo $rev`: "7\n1\n",
		`false; echo $? $rev`:                                    "1 1\n",
		`for ((i = 0; i < 2; i++)); do echo $i; false; done`:     "0\n1\n",
		`sleep 1000 & kill $!; wait; echo $rev`:                  "1\n",
		`export A=1; A=2 sudo B=3 sh -c 'echo $A$B$1' sh 4`:      "234\n",
		`cat /dev/zero | head -c 3 | wc -c`:                      "3\n",
		`echo 'a(1)+' | grep -o '(1)+\|a'`:                       "a\n(1)+\n",
		`seq 9 | grep -n -A1 -m2 '[148]'`:                        "1:1\n2-2\n--\n4:4\n5-5\n",
		`echo '{"id":18446744073709551615}' | jq .id`:            "18446744073709551615\n",
		`mkdir d; head -c 1536 /dev/zero > f; mv f d; du -ah d`:  "1.5K\td/f\n1.5K\td\n",
	} {
		prints(t, newShell(t), script, want)
	}
}

// TestLikeBash has the outputs of bash 5.2 and of the GNU tools, with LC_ALL=C and TZ=UTC.
func TestLikeBash(t *testing.T) {
	const members = `printf '%s\n' 'm2, 10' 'm3, 9' 'm1, 10' | `
	for script, want := range map[string]string{
		`printf '%x %s\n' 11899211072982767986 11899211072982767986`: "a5227d6d18885972 11899211072982767986\n",

		`printf '%u' 0xffffffffffffffff`:       "18446744073709551615",
		`printf '%x %d%% %03d|' -1 -1 7 255`:   "ffffffffffffffff -1% 007|ff 0% 000|",
		`printf '%-3s%X %i' a 255`:             "a  FF 0",
		members + `sort`:                       "m1, 10\nm2, 10\nm3, 9\n",
		members + `sort -t, -k2 -n`:            "m3, 9\nm1, 10\nm2, 10\n",
		members + `sort -rn -k2`:               "m2, 10\nm1, 10\nm3, 9\n",
		members + `sort -k2,2nr`:               "m1, 10\nm2, 10\nm3, 9\n",
		members + `sort -u -k2`:                "m2, 10\nm3, 9\n",
		`printf '\na\na\nb\na' | uniq -c`:      "      1 \n      2 a\n      1 b\n      1 a\n",
		`printf 'a\na\nb\n' | uniq -d`:         "a\n",
		`printf 'a\na\nb\n' | uniq -u`:         "b\n",
		`date -d @86400`:                       "Fri Jan  2 00:00:00 UTC 1970\n",
		`date -u -Iseconds -d 2026-01-31`:      "2026-01-31T00:00:00+00:00\n",
		`date -d @61 +%Y%m%d-%H%M%S.%3N-%s%%N`: "19700101-000101.000-61%N\n",

		`printf '%s\n' 10000000000000000001 010000000000000000002 | sort -rn | head -1`: "010000000000000000002\n",
	} {
		prints(t, newShell(t), script, want)
	}
}

func TestRefusals(t *testing.T) {
	for script, want := range map[string]string{
		"awk 1": "use cut", "eval true": `unknown command "eval"`, "grep -P a": "grep has the options",
		"echo 'a": "syntax error", "cat": "there is no input", "cat <(echo)": "use a pipe or a file",
		"rm -rf .": "working directory", "echo > f; cp f f": "contains the target", "seq 1 0 1": "use seq",
		"dd if=/dev/zero bs=1M count=65": "at most 64 MiB", "cat /dev/zero > /dev/null": "at most 64 MiB",
		`jq -n 'error("bad")'`: "bad", "jq -n 'last(repeat(1))'": "stopped after", "echo | tail -n +2": "not a number",
		"set -e; mkdir a; for i in {1..12}; do cp -r a b; mv b a/$i; done": "remove some first",
		"printf %d 0xffffffffffffffff":                                     "use %u", "printf %u ff": "begins with 0x", "date -d soon": "not a time",
		"printf %x 99999999999999999999": "64 bits", "echo | sort -k1.2": "one key", "date 0101": "one format",
		"read a": "needs a pipe", strings.Repeat("x", mostScriptBytes+1): "run it in parts",
	} {
		refuses(t, newShell(t), script, want)
	}
}

func TestLoopsEnd(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, script := range []string{
			"while true; do :; done", "while ((1)); do x=1; done &", "for ((;;)); do x=1; done",
			"sh -c 'until [[ a = b ]]; do x=1; done'",
		} {
			refuses(t, newShell(t), script, errTooLong.Error())
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			if err := newShell(t).Run(ctx, script, Terminal{Out: io.Discard}); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s was not interrupted: %v", script, err)
			}
			cancel()
		}
	})
}

func TestOlderScriptDoesNotUndoNewerOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newShell(t)
		go prints(t, s, "a=1; alias say=echo; sleep 1", "")
		synctest.Wait()
		prints(t, s, "b=2; exit", "")
		time.Sleep(time.Minute)
		prints(t, s, "say $a $b", "1 2\n")
	})
}

func TestOnlyOwnFiles(t *testing.T) {
	s, other := newShell(t), t.TempDir()
	file := filepath.Join(other, "f")
	err := errors.Join(os.WriteFile(file, []byte("kept"), 0o600), os.Symlink(other, filepath.Join(s.config.Dir, "link")))
	if err != nil {
		t.Fatal(err)
	}
	prints(t, s, "echo > own; echo link/*; test ! -e link/f", "link/*\n")
	for _, name := range []string{Join(file), "../" + filepath.Base(other) + "/f", "link/f"} {
		for _, command := range []string{
			"cat ", "echo > ", "rm -f ", "ls ", "du ", "mv own ", "cp own ", "dd if=own of=", "mkdir ", "sh ",
		} {
			refuses(t, s, command+name, "only the files in")
		}
	}
	if content, err := os.ReadFile(file); string(content) != "kept" {
		t.Errorf("the other file has %q: %v", content, err)
	}
}

func TestCurlReachesOnlyMembers(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("curl has reached another server")
	}))
	defer other.Close()
	mux := http.NewServeMux()
	mux.Handle("/away", http.RedirectHandler(other.URL, http.StatusFound))
	mux.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintln(w, r.Method, r.Header.Get("A"), string(body))
	})
	member := httptest.NewServer(mux)
	defer member.Close()
	s := newShell(t, member.Listener.Addr().String())
	secure := strings.Replace(member.URL, "http://127.0.0.1", "https://localhost", 1)
	prints(t, s, "curl -sL -H 'A: b' -d c -w '%{http_code}' "+secure+"/echo", NoTLS+"\nPOST b c\n200")
	refuses(t, s, "curl -f "+member.URL, "404")
	refuses(t, s, "curl "+other.URL, "is not a member")
	refuses(t, s, "curl -L "+member.URL+"/away", "is not a member")
}

func TestIsScript(t *testing.T) {
	for line, want := range map[string]bool{
		"a": false, "true": false, "for 5 seconds": false, "it's 3": false, "(b)": false,
		"x=1": true, "export A=1": true, "ls;du": true, "echo a": true, "for i in 1 2; do": true,
	} {
		if IsScript(line) != want {
			t.Errorf("IsScript(%q) is not %v", line, want)
		}
	}
}

func TestJobsOutliveScripts(t *testing.T) {
	s := newShell(t)
	defer s.KeepJobs()() // would block if it did not end the second job
	prints(t, s, "sleep 1h &", "Job 1 runs in the background. Type kill %1 to end it.\n")
	prints(t, s, "sleep 1h &", "Job 2 runs in the background. Type kill %2 to end it.\n")
	prints(t, s, "kill %1; wait %1; echo $?", "143\n")
	prints(t, s, "exit", "")
	prints(t, s, "jobs -p", "g2\n")
}
