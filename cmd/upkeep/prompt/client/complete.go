package client

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/shell"
	"github.com/upkeep-kv/upkeep/course/vocabulary"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Completer finds the choices for the Tab key. It is best effort, so an error only leads to fewer choices.
type Completer struct {
	Cluster Cluster
	// Program knows its subcommands and flags.
	Program Program
	// Commands are the words with which a command can begin.
	Commands []string
}

// Complete returns the sorted words that can replace the unfinished word at the end of a line.
func (c Completer) Complete(ctx context.Context, line string) (choices []string) {
	words, begun := shell.LastCommand(line)
	if len(words) == 0 {
		begun = strings.ToLower(begun)
	}
	isHidden := func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }
	for _, word := range c.after(ctx, words, begun) {
		if strings.HasPrefix(word, begun) && !strings.ContainsFunc(word, isHidden) {
			choices = append(choices, shell.Escape(word))
		}
	}
	slices.Sort(choices)
	return slices.Compact(choices)
}

func (c Completer) after(ctx context.Context, words []string, begun string) (next []string) {
	switch {
	case len(words) == 0, slices.Equal(words, []string{"help"}):
		return c.Commands
	case slices.Contains(lab.Programs, shell.WithoutPath(words[0])):
		return c.ofClient(ctx, words[1:], begun)
	}
	if _, shared := vocabulary.Shared[words[0]]; shared || vocabulary.IsForClient(words) {
		next = c.ofClient(ctx, words, begun)
	}
	return append(next, vocabulary.NextOfVerb(words, c.members())...)
}

func (c Completer) members() (names []string) {
	for _, m := range c.Cluster.List() {
		names = append(names, m.Name)
	}
	return names
}

func (c Completer) ofClient(ctx context.Context, args []string, begun string) (next []string) {
	if !strings.HasPrefix(begun, "-") {
		switch strings.Join(vocabulary.Operands(args), " ") {
		case "get", "put", "del", "watch", "lock", "elect", "inspect key", "inspect usage":
			return c.keys(ctx, begun)
		case "restore", "snapshot restore", "snapshot status", "snapshot verify":
			return c.files(begun)
		case "move-leader":
			return c.members()
		}
	}
	var out strings.Builder
	args = slices.Concat([]string{"__completeNoDesc"}, args, []string{begun}) // as the completion scripts of shells do
	_ = c.Program.execute(ctx, &shell.Call{Name: "upkeepctl", Args: args}, &out, io.Discard)
	return slices.DeleteFunc(strings.Fields(out.String()), func(word string) bool { return word[0] == ':' })
}

// mostKeys limits the requests for one completion.
const mostKeys = 100

// keys returns the keys with a prefix. It cuts each after the next slash, as if that ended the name of a directory.
func (c Completer) keys(ctx context.Context, prefix string) (keys []string) {
	conn, err := c.Cluster.DialServing(ctx)
	if err != nil {
		return nil
	}
	defer conn.Close()
	next := &pb.RangeRequest{
		Key: []byte(max(prefix, "\x00")), RangeEnd: []byte(clientv3.GetPrefixRangeEnd(prefix)),
		Limit: 1, KeysOnly: true, Serializable: true,
	}
	for len(keys) < mostKeys {
		found, err := pb.NewKVClient(conn).Range(ctx, next)
		if err != nil {
			return nil
		}
		if len(found.Kvs) == 0 {
			return keys
		}
		key := string(found.Kvs[0].Key)
		next.Key = []byte(key + "\x00")
		if name, _, isDirectory := strings.Cut(key[len(prefix):], "/"); isDirectory {
			key = prefix + name + "/"
			next.Key = []byte(clientv3.GetPrefixRangeEnd(key))
		}
		keys = append(keys, key)
	}
	return append(keys, prefix) // the remaining keys may have no more than this in common
}

func (c Completer) files(begun string) (names []string) {
	typed, _ := filepath.Split(begun)
	dir := typed
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(c.Program.Dir, dir, ".")
	}
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if names = append(names, typed+entry.Name()); entry.IsDir() {
			names[len(names)-1] += "/"
		}
	}
	return names
}
