package console

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// dump prints each key with its value and its revisions.
const dump = `etcdctl get "" --prefix -w json | ` +
	`jq -r '.kvs[] | "pair \(.key | @base64d) \(.value) \(.create_revision) \(.mod_revision) \(.version)"'`

// likeBash gives the same lines to the playground, and to bash with etcd's tools and upkeep local.
func likeBash(p tab) {
	proc.Needs(p.t, "bash", "curl", "jq")
	lines, err := os.ReadFile("testdata/lines.txt")
	if err != nil {
		p.t.Fatal(err)
	}
	const setup = `ETCDCTL_ENDPOINTS=${ETCDCTL_ENDPOINTS%%,*}; url1=http://${ETCDCTL_ENDPOINTS#http://}; PATH=$0:$PATH
		export LC_ALL=C no_proxy='*' ETCDCTL_COMMAND_TIMEOUT=1m ETCDCTL_DIAL_TIMEOUT=1m
	`
	bash := exec.Command(proc.Build(p.t, "upkeep"), "local", "exec", "--virtual", "--",
		"bash", "-c", setup+string(lines)+dump, filepath.Dir(proc.Peer(p.t, "etcdctl")))
	bash.Dir = p.t.TempDir()
	want := pairsIn(proc.Run(p.t, bash))

	link := "#seed=3" // is faster than typing, because no view follows the steps
	for line := range strings.Lines(string(lines)) {
		link += "&sh=" + url.QueryEscape(strings.TrimSpace(line)) + "&wait=1"
	}
	p.open(link)
	p.run(dump, "pair")
	got := pairsIn(p.Eval(lastOutput).(string))
	if len(want) < 90 || !slices.Equal(got, want) {
		p.t.Errorf("bash has stored %d keys.\nOnly there: %.200q\nOnly in the playground: %.200q",
			len(want), without(want, got), without(got, want))
	}
}

func pairsIn(output string) []string {
	lines := strings.Split(output, "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, "pair ") })
}

func without(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(line string) bool { return slices.Contains(others, line) })
}

// useKeyboard pastes, answers and interrupts commands after a link, and replays it all.
func useKeyboard(p tab) {
	p.open("#seed=4&sh=kill+1&sh=advance+until%3Dleader&sh=upkeepctl+put+old+'a;b'+--endpoints+$url2" +
		"&wait=2&sh=start+1")
	p.enter("# from a guide\n$ etcdctl put a 1\nOK\n$ etcdctl get \\\n  old")
	p.ends("etcdctl put a 1\n$ etcdctl get \\\n  old", "OK\nold\na;b\n")
	answer := func(kind, want string, lines ...string) {
		for _, line := range lines {
			p.until("the field for input", fmt.Sprintf(`document.activeElement.matches(".answer[type=%s]")`, kind))
			p.Type(line)
			p.Press("Enter")
		}
		p.until(want, fmt.Sprintf(`%s.includes(%q) && document.activeElement.id === "line"`, lastOutput, want))
	}
	p.enter("etcdctl txn -i")
	answer("text", "SUCCESS", `value("a") = "1"`, "", "put a 2", "", "")
	p.enter("etcdctl user add ann")
	answer("password", "created", "sesame", "sesame")
	p.enter("while true; do sleep 1; done")
	p.Eval(`document.querySelector("#line").dispatchEvent(new KeyboardEvent("keydown", { key: "c", ctrlKey: true }))`)
	p.run("clear; etcdctl get a", "a\n2\n")
	p.until("a clear screen", `!document.querySelector("#log").innerText.includes("SUCCESS")`)

	p.open(p.Eval("location.hash").(string) + "&sh=while+:;+do+:;+done&wait=20")
	p.until("the end of the loop", lastOutput+`.includes("stopped after")`)
	p.run("etcdctl get a; etcdctl user list", "a\n2\nann\n")
}
