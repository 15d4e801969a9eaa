package command

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// runWithoutCluster runs a command line that must fail before it connects.
func runWithoutCluster(t *testing.T, args []string, input string) (code int, message string) {
	t.Helper()
	var out, errOut bytes.Buffer
	a := newApp(strings.NewReader(input), &out, &errOut)
	a.host = &Host{Environ: []string{"ETCDCTL_ENDPOINTS=no endpoint"}}
	code = a.run(t.Context(), args)
	if a.hasClient || out.Len() > 0 {
		t.Errorf("%q has connected, or has printed %q", args, &out)
	}
	return code, errOut.String()
}

func TestEveryCommandRefusesSurplusArguments(t *testing.T) {
	unlimited := []string{"lock", "backup verify"}
	var walk func(cmd *cobra.Command, path []string)
	walk = func(cmd *cobra.Command, path []string) {
		for _, sub := range cmd.Commands() {
			walk(sub, append(slices.Clone(path), sub.Name()))
		}
		name := strings.Join(path, " ")
		if cmd.Runnable() && cmd.Args == nil {
			t.Fatalf("%s does not declare its arguments", name)
		}
		if slices.Contains(unlimited, name) {
			return
		}
		want := "unknown command"
		if cmd.Flags().Lookup("peer-urls") != nil {
			want = "belong in --peer-urls"
		} else if cmd.Runnable() {
			want = "belong in --endpoints"
		}
		// The usage line has a word for each argument, so there is at least one too many.
		words := strings.Fields(strings.NewReplacer("[options]", "", " name", "", " type", "").Replace(cmd.Use))
		args := slices.Concat(path, slices.Repeat([]string{"http://m2:2379"}, len(words)))
		if code, message := runWithoutCluster(t, args, ""); code == exitOK || !strings.Contains(message, want) {
			t.Errorf("%q: exit %d, %q, want an error with %q", args, code, message, want)
		}
	}
	walk(Root(), nil)
}

func TestSurplusArguments(t *testing.T) {
	const (
		quotes    = "; put an argument with spaces in quotes\n"
		endpoints = "\nThe addresses of members belong in --endpoints, with commas between them.\n"
	)
	for _, c := range []struct{ args, input, want string }{
		{args: "endpoint health 10.0.0.2", want: "endpoint health takes no arguments, but got 1" + endpoints},
		{args: "defrag --endpoints m1:2379, m2:2379", want: "defrag takes no arguments, but got 1" + endpoints},
		{args: "alarm list [::1]:2379", want: "alarm list command accepts no arguments" + endpoints},
		{args: "defrag --cluster false", want: "defrag takes no arguments, but got 1\n"},
		{args: "member list --user root secret", want: "member list takes no arguments, but got 1\n"},
		{args: `put k {"price": 3}`, want: "put takes at most 2 arguments, but got 3" + quotes},
		{args: "get a b c", want: "get takes at most 2 arguments, but got 3" + quotes},
		{args: "role revoke-permission r a b c",
			want: "role revoke-permission takes at most 3 arguments, but got 4" + quotes},
		{args: "watch a echo changed", want: errWatchSurplus.Error() + "\n"},
		{args: "watch a b c -- echo", want: errWatchSurplus.Error() + "\n"},
		{args: "txn", input: "\nput k \"x\"y\n\n\n", want: "put takes at most 2 arguments, but got 3" + quotes},
		{args: "watch -i a", want: "watch --interactive takes no arguments; type `watch KEY` as its input\n"},
		{args: "txn", input: "\nput k two words\n\n\n", want: "put takes at most 2 arguments, but got 3" + quotes},
		{args: "txn", input: "\nget a b m1:2379\n\n\n", want: "get takes at most 2 arguments, but got 3" + quotes},
	} {
		code, message := runWithoutCluster(t, strings.Fields(c.args), c.input)
		if code != exitBadArgs || message != "Error: "+c.want {
			t.Errorf("%s: exit %d, %q, want %q", c.args, code, message, c.want)
		}
	}
}

func TestSurplusWordsInLines(t *testing.T) {
	if _, err := parseCompare(`mod("a") = "0" && mod("b") = "0"`); err == nil {
		t.Error("the second condition in a line is ignored")
	}
	a := &app{}
	if _, err := a.parseWatchArgs([]string{"a", "b", "c"}, -1, &watchFlags{}); err == nil {
		t.Error("an interactive watch ignores the end of its range")
	}
}
