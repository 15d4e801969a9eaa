package console

import (
	"bytes"
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update source.json")

// steps are the functions that process a put, from the client's call to the commit to the database file.
var steps = []struct{ step, file, function string }{
	{"admit", "server/rpc/kv.go", "Put"},
	{"propose", "raftnode/propose.go", "ProposeAsLeader"},
	{"batch", "raftnode/shipment.go", "gather"},
	{"append", "raftnode/loop.go", "handleReady"},
	{"sync", "raftnode/append.go", "appendGroup"},
	{"send", "raftnode/transport/lane.go", "feed"},
	{"commit", "raftnode/loop.go", "noteHardState"},
	{"apply", "server/apply/machine.go", "Apply"},
	{"write", "mvcc/write.go", "Put"},
	{"save", "backend/commit.go", "writeNow"},
}

// TestSource checks that source.json contains the current source code of the functions in steps. With -rewrite, it updates the file.
func TestSource(t *testing.T) {
	type function struct {
		Name string `json:"name"`
		File string `json:"file"`
		Text string `json:"text"`
	}
	all := map[string]function{}
	for _, s := range steps {
		name, text := functionIn(t, s.file, s.function)
		all[s.step] = function{name, s.file, text}
	}
	var want bytes.Buffer
	encoder := json.NewEncoder(&want)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(all); err != nil {
		t.Fatal(err)
	}
	switch {
	case bytes.Equal(want.Bytes(), source):
	case *rewrite:
		if err := os.WriteFile("source.json", want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Error("a function that the console shows has changed; run `go test ./server/console -run TestSource -rewrite`")
	}
}

// functionIn returns the name of a method with its receiver, and its text with the comment.
func functionIn(t *testing.T, file, name string) (full, text string) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("../..", file))
	if err != nil {
		t.Fatal(err)
	}
	set := token.NewFileSet()
	parsed, err := parser.ParseFile(set, file, content, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range parsed.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Name.Name != name {
			continue
		}
		begin := f.Pos()
		if f.Doc != nil {
			begin = f.Doc.Pos()
		}
		at := func(p token.Pos) int { return set.Position(p).Offset }
		receiver := f.Recv.List[0].Type
		return "(" + string(content[at(receiver.Pos()):at(receiver.End())]) + ")." + name, string(content[at(begin):at(f.End())])
	}
	t.Fatalf("%s has no method %s", file, name)
	return "", ""
}
