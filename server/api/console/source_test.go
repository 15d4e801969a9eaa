package console

import (
	"bytes"
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update source.json")

// steps are the methods that process a put, from the client's call to the commit to the database file.
var steps = []struct{ step, pkg, method string }{
	{"admit", "server/api/rpc", "(*kvService).Put"},
	{"propose", "raftnode", "(*Node).ProposeAsLeader"},
	{"batch", "raftnode", "(*proposalQueue).gather"},
	{"append", "raftnode", "(*loop).handleReady"},
	{"sync", "raftnode", "(*appender).appendGroup"},
	{"send", "raftnode/transport", "(*lane).feed"},
	{"commit", "raftnode", "(*loop).noteHardState"},
	{"apply", "server/state/apply", "(*Machine).Apply"},
	{"write", "mvcc", "(*WriteTxn).Put"},
	{"save", "backend", "(*Backend).writeNow"},
}

// shownMethod is an entry of source.json.
type shownMethod struct {
	Name string `json:"name"`
	File string `json:"file"`
	Text string `json:"text"`
}

// TestSource checks that source.json has the method of each step. The file is a copy that -rewrite updates before a
// release. It may lag behind in between, so that a change to one of the methods does not fail this test.
func TestSource(t *testing.T) {
	if *rewrite {
		rewriteSource(t)
		return
	}
	var shown map[string]shownMethod
	if err := json.Unmarshal(source, &shown); err != nil {
		t.Fatal(err)
	}
	for _, s := range steps {
		if m := shown[s.step]; m.Name != s.method || path.Dir(m.File) != s.pkg || m.Text == "" {
			t.Errorf("source.json lacks %s; run `go test ./server/api/console -run TestSource -rewrite`", s.method)
		}
	}
}

func rewriteSource(t *testing.T) {
	all := map[string]shownMethod{}
	for _, s := range steps {
		all[s.step] = findMethod(t, s.pkg, s.method)
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(all); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("source.json", text.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// findMethod returns a method of a package, with its comment.
func findMethod(t *testing.T, pkg, name string) shownMethod {
	t.Helper()
	root := os.DirFS("../../..")
	files, err := fs.Glob(root, pkg+"/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		content, err := fs.ReadFile(root, file)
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
			if !ok || f.Recv == nil || "("+types.ExprString(f.Recv.List[0].Type)+")."+f.Name.Name != name {
				continue
			}
			begin := f.Pos()
			if f.Doc != nil {
				begin = f.Doc.Pos()
			}
			text := content[set.Position(begin).Offset:set.Position(f.End()).Offset]
			return shownMethod{name, file, string(text)}
		}
	}
	t.Fatalf("%s has no method %s", pkg, name)
	return shownMethod{}
}
