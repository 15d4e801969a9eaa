package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// source is one file of a package.
type source struct {
	path string // absolute
	text []byte
	file *ast.File
	set  *token.FileSet
}

// readPackage parses the files of a package, except for its tests.
func readPackage(dir string) ([]source, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	var all []source
	for _, p := range paths {
		if strings.HasSuffix(p, "_test.go") {
			continue
		}
		text, err := os.ReadFile(p)
		if err != nil {
			return nil, err
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, p, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		all = append(all, source{path: p, text: text, file: file, set: set})
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s: %w", dir, fs.ErrNotExist)
	}
	return all, nil
}

// nameOf returns the name of a function as in "newJournal" or "(*journal).take".
func nameOf(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	switch t := f.Recv.List[0].Type.(type) {
	case *ast.StarExpr:
		return fmt.Sprintf("(*%v).%s", t.X, f.Name.Name)
	default:
		return fmt.Sprintf("%v.%s", t, f.Name.Name)
	}
}

// find returns the declaration of a function or a type, and the file that contains it.
func find(files []source, name string) (source, ast.Decl, error) {
	for _, s := range files {
		for _, d := range s.file.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				if nameOf(d) == name {
					return s, d, nil
				}
			case *ast.GenDecl:
				if len(d.Specs) != 1 {
					continue
				}
				if t, ok := d.Specs[0].(*ast.TypeSpec); ok && t.Name.Name == name {
					return s, d, nil
				}
			}
		}
	}
	return source{}, nil, fmt.Errorf("the package does not declare %s", name)
}

func (s *source) slice(from, to token.Pos) string {
	return string(s.text[s.set.Position(from).Offset:s.set.Position(to).Offset])
}

// declaration returns the source text of a type or a function, with the comment above it. It omits the body of a
// function.
func (s *source) declaration(d ast.Decl) string {
	if f, ok := d.(*ast.FuncDecl); ok {
		return s.signature(f)
	}
	doc := ""
	if g := d.(*ast.GenDecl); g.Doc != nil {
		doc = s.slice(g.Doc.Pos(), g.Pos())
	}
	return doc + s.slice(d.Pos(), d.End())
}

func (s *source) signature(f *ast.FuncDecl) string {
	from := f.Pos()
	if f.Doc != nil {
		from = f.Doc.Pos()
	}
	return strings.TrimSpace(s.slice(from, f.Body.Pos()))
}

// without returns the file with the given functions renamed to _. Go still compiles them, so all imports stay in use,
// but nothing can call them.
func (s *source) without(functions []string) []byte {
	text, done := bytes.Buffer{}, 0
	for _, d := range s.file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && slices.Contains(functions, nameOf(f)) {
			at := s.set.Position(f.Name.Pos()).Offset
			text.Write(s.text[done:at])
			text.WriteString("_")
			done = at + len(f.Name.Name)
		}
	}
	text.Write(s.text[done:])
	return text.Bytes()
}

var majorVersion = regexp.MustCompile(`^v[0-9]+$`)

// importsOf finds the imports that the given code uses, and adds them to the set lines. Each element is an import as it
// is written in the source.
func (s *source) importsOf(node ast.Node, lines map[string]bool) {
	ast.Inspect(node, func(n ast.Node) bool {
		selector, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		pkg, ok := selector.X.(*ast.Ident)
		if !ok {
			return true
		}
		for _, spec := range s.file.Imports {
			imported, _ := strconv.Unquote(spec.Path.Value)
			name := path.Base(imported)
			if majorVersion.MatchString(name) {
				name = path.Base(path.Dir(imported))
			}
			line := spec.Path.Value
			if spec.Name != nil {
				name, line = spec.Name.Name, spec.Name.Name+" "+line
			}
			if name == pkg.Name {
				lines[line] = true
			}
		}
		return true
	})
}
