package main

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

func newWorkshop(t *testing.T) *workshop {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	return &workshop{root: root}
}

// saved writes a solution to a file and returns its path.
func saved(t *testing.T, solution string) string {
	path := filepath.Join(t.TempDir(), "solution.go")
	if err := os.WriteFile(path, []byte(solution), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// With the stub from which a student starts, the tests of all properties must fail. A test that passes with the stub does not use the
// functions of the exercise. With the reference solution, which consists of the functions of the package itself, all tests must pass.
func TestSolutions(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow")
	}
	root := newWorkshop(t).root
	for i, e := range exercises() {
		t.Run(e.name, func(t *testing.T) {
			if i >= 2 { // each exercise compiles and links a package
				longrun.Only(t)
			}
			for _, reference := range []bool{false, true} {
				if reference && !longrun.Asked(t) {
					return // the package's own tests run on the same code
				}
				solution, err := e.solution(root, reference)
				if err != nil {
					t.Fatal(err)
				}
				results, err := e.try(root, saved(t, solution), func(result) {})
				if err != nil {
					t.Fatal(err)
				}
				for _, r := range results {
					if holds := r.counterexample == ""; holds != reference {
						t.Errorf("reference solution: %v, but it is %v that %s\n%s", reference, holds, r.promise, r.counterexample)
					}
				}
			}
		})
	}
}

// Each fault must lead to an impossible history. The history must also be saved as a picture.
func TestFaults(t *testing.T) {
	if testing.Short() {
		t.Skip("is slow") // compiles raftnode for each fault
	}
	root := newWorkshop(t).root
	tried := faults()
	if !longrun.Asked(t) { // tests/prove proves the others, too
		tried = tried[:1]
	}
	for _, f := range tried {
		dir := t.TempDir()
		history, err := f.history(root, dir)
		if err != nil || !strings.Contains(history, "returns") {
			t.Errorf("%s: %v\n%s", f.name, err, history)
		}
		if _, err := os.Stat(filepath.Join(dir, "register.html")); err != nil {
			t.Error(err)
		}
		t.Logf("%s:\n%s", f.name, history)
	}
}

// The texts must explain all functions that the student writes. Everything that they link to must exist.
func TestTexts(t *testing.T) {
	w := newWorkshop(t)
	texts := []string{filepath.Join(w.root, "docs", "course.md"), filepath.Join(w.root, "docs", "exercises", "exam.md")}
	for _, e := range exercises() {
		text, err := w.text(&e)
		if err != nil {
			t.Fatal(err)
		}
		if len(text.hints) < 2 || !strings.Contains(text.body, "\n## The contract\n") || !strings.Contains(text.body, "\n## An example\n") {
			t.Errorf("%s lacks hints or a section", text.path)
		}
		for _, f := range e.functions {
			if _, method, _ := strings.Cut(f, "."); !strings.Contains(text.body, "`"+cmp.Or(method, f)+"`") {
				t.Errorf("%s does not explain %s", text.path, f)
			}
		}
		texts = append(texts, text.path)
	}
	for _, path := range texts {
		checkLinks(t, path)
	}
}

// The student must learn of every function of the package that the original calls: from the text, or from the declarations in the stub.
func TestCallsAreExplained(t *testing.T) {
	w := newWorkshop(t)
	for _, e := range exercises() {
		text, err := os.ReadFile(filepath.Join(w.root, "docs", "exercises", e.name+".md"))
		if err != nil {
			t.Fatal(err)
		}
		stub, err := e.solution(w.root, false)
		if err != nil {
			t.Fatal(err)
		}
		files, err := readPackage(filepath.Join(w.root, e.pkg))
		if err != nil {
			t.Fatal(err)
		}
		declared := map[string]bool{} // methods begin with a dot
		for _, s := range files {
			for _, d := range s.file.Decls {
				if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil {
					declared[f.Name.Name] = true
				} else if ok {
					declared["."+f.Name.Name] = f.Name.Name != "Error" // every error has this method
				}
			}
		}
		for _, name := range e.functions {
			_, original, err := find(files, name)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(original.(*ast.FuncDecl).Body, func(n ast.Node) bool {
				called := ""
				if call, ok := n.(*ast.CallExpr); ok {
					switch f := call.Fun.(type) {
					case *ast.Ident:
						called = f.Name
					case *ast.SelectorExpr:
						called = "." + f.Sel.Name
					}
				}
				word := strings.TrimPrefix(called, ".")
				if declared[called] && !regexp.MustCompile(`\b`+word+`\(|`+"`"+word+"`").MatchString(string(text)+stub) {
					t.Errorf("%s: %s calls %s, which neither the text nor the stub mentions", e.name, name, word)
				}
				return true
			})
		}
	}
}

func checkLinks(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, link := range regexp.MustCompile(`\[([^\]]+)\]\(([^)#:]+)(#[^)]*)?\)`).FindAllStringSubmatch(string(text), -1) {
		target := filepath.Join(filepath.Dir(path), link[2])
		if _, err := os.Stat(target); err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		name, named := strings.CutPrefix(link[1], "`")
		if named && strings.HasSuffix(target, ".go") && !declares(t, target, strings.TrimSuffix(name, "`")) {
			t.Errorf("%s names %s, which is not in %s", path, name, target)
		}
	}
}

// declares reports whether a file declares a type or a function. Methods are named as in "Store.Range".
func declares(t *testing.T, path, name string) bool {
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && strings.NewReplacer("(*", "", ")", "").Replace(nameOf(f)) == name {
			return true
		}
	}
	return file.Scope.Lookup(name) != nil
}
