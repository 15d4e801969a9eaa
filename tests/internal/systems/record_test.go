//go:build lint

package systems

import (
	"fmt"
	"go/types"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// record adds the callers of the release in dir to the given lines, and writes callersFile. It drops and logs those of
// the given lines that this release has broken, because no code can keep both.
func record(t *testing.T, dir string, earlier []string) []string {
	c, public := load(t, dir)
	broken := c.failures(t, earlier)
	lines := callersOf(t, c, public)
	for _, line := range earlier {
		if broken[line] == "" {
			lines = append(lines, line)
		} else {
			t.Logf("the release has broken a caller: %s\n%s", broken[line], line)
		}
	}
	importsFirst := func(line string) string { return strings.Replace(line, "import ", " ", 1) }
	slices.SortFunc(lines, func(a, b string) int { return strings.Compare(importsFirst(a), importsFirst(b)) })
	lines = slices.Compact(lines)
	if err := os.WriteFile(callersFile, []byte(callersHeader+strings.Join(lines, "")), 0o644); err != nil {
		t.Fatal(err)
	}
	return lines
}

// callersOf returns lines that use all exported names of the packages.
func callersOf(t *testing.T, c *checker, public []*types.Package) []string {
	w := &callers{imports: map[string]bool{}}
	for _, p := range public {
		for _, name := range p.Scope().Names() {
			if object := p.Scope().Lookup(name); object.Exported() {
				w.object(object)
			}
		}
	}
	imports := slices.Collect(maps.Keys(w.imports))
	failures := c.failures(t, slices.Concat(imports, w.typed))
	lines := imports
	for i, line := range w.typed {
		if failures[line] != "" {
			line = w.untyped[i]
		}
		lines = append(lines, line)
	}
	if failures := c.failures(t, lines); len(failures) > 0 {
		t.Fatalf("some callers do not compile with their own release: %q", failures)
	}
	return lines
}

// callers collects declarations that use exported names. Each comes in two forms. The first one also states the type of
// the name. The second one is needed if other modules cannot write this type, because a part of it is not exported.
type callers struct {
	imports        map[string]bool
	typed, untyped []string
	// parameters are the type parameters of the current function or type, such as "[K comparable]". They are empty unless
	// it is generic.
	parameters string
}

func (w *callers) add(typed, untyped string) {
	line := "%s\n"
	if w.parameters != "" {
		line = "func _" + w.parameters + "() { %s }\n"
	}
	w.typed, w.untyped = append(w.typed, fmt.Sprintf(line, typed)), append(w.untyped, fmt.Sprintf(line, untyped))
}

// value adds a use of an expression that must have the given type.
func (w *callers) value(t types.Type, expression string) {
	w.add("var _ "+w.name(t)+" = "+expression, "var _ = "+expression)
}

func (w *callers) object(object types.Object) {
	name := w.qualifier(object.Pkg()) + "." + object.Name() + w.declareParameters(object)
	switch t := object.Type(); object.(type) {
	case *types.Const:
		w.add("const _ "+w.name(types.Default(t))+" = "+name, "const _ = "+name)
	case *types.Var:
		w.value(types.NewPointer(t), "&"+name)
	case *types.Func:
		w.value(signature(nil, t), name)
	case *types.TypeName:
		if w.parameters != "" {
			t = instance(t)
		}
		w.structure(t, name)
		w.methods(t, name)
	}
}

// parameterized is a type that can be generic.
type parameterized interface{ TypeParams() *types.TypeParamList }

// declareParameters sets w.parameters, and returns the same parameters as a list of arguments, such as "[K]".
func (w *callers) declareParameters(object types.Object) (arguments string) {
	w.parameters = ""
	generic, ok := object.Type().(parameterized)
	if named, isNamed := generic.(*types.Named); !ok || generic.TypeParams().Len() == 0 || isNamed && named.TypeArgs().Len() > 0 {
		return ""
	}
	var names, declarations []string
	for p := range generic.TypeParams().TypeParams() {
		names, declarations = append(names, w.name(p)), append(declarations, w.name(p)+" "+w.name(p.Constraint()))
	}
	w.parameters = "[" + strings.Join(declarations, ", ") + "]"
	return "[" + strings.Join(names, ", ") + "]"
}

// instance applies a generic type to its own parameters, so that it is printed as "T[K]" instead of "T[K comparable]".
func instance(generic types.Type) types.Type {
	var arguments []types.Type
	for p := range generic.(parameterized).TypeParams().TypeParams() {
		arguments = append(arguments, p)
	}
	t, _ := types.Instantiate(nil, generic, arguments, false) // cannot fail without validation
	return t
}

// structure adds uses of the fields of a struct, or of the underlying type of any other type. An interface may
// therefore neither lose a method nor gain one, since other modules may implement it.
func (w *callers) structure(t types.Type, name string) {
	exists := "var _ *" + name
	s, isStruct := t.Underlying().(*types.Struct)
	if !isStruct {
		w.add(fmt.Sprintf("var _ = (*%s)(new(%s))", w.name(t.Underlying()), name), exists)
		return
	}
	w.add("var _ map["+name+"]bool", exists) // the struct is comparable
	for field := range s.Fields() {
		if field.Exported() { // the literal makes sure that the field has not moved into an embedded struct
			w.add(fmt.Sprintf("var _ %s = %s{%s: *new(%[1]s)}.%[3]s", w.name(field.Type()), name, field.Name()), "var _ = "+name+"{}."+field.Name())
		}
	}
}

// methods adds uses of all methods of a type, including those of embedded types. It leaves out the generated methods of
// protobuf messages, which follow from their fields.
func (w *callers) methods(t types.Type, name string) {
	pointer := types.NewPointer(t)
	all, ofValues := types.NewMethodSet(pointer), types.NewMethodSet(t)
	if all.Lookup(nil, "ProtoReflect") != nil {
		return
	}
	if types.IsInterface(t) {
		all = ofValues
	}
	for method := range all.Methods() {
		switch m := method.Obj(); {
		case !m.Exported():
		case ofValues.Lookup(nil, m.Name()) != nil:
			w.value(signature(t, m.Type()), name+"."+m.Name())
		default:
			w.value(signature(pointer, m.Type()), "(*"+name+")."+m.Name())
		}
	}
}

// signature returns the type of a function without the names of its parameters. If receiver is not nil, it becomes the
// first parameter.
func signature(receiver, function types.Type) types.Type {
	unnamed := func(first types.Type, rest *types.Tuple) *types.Tuple {
		var all []*types.Var
		if first != nil {
			all = append(all, types.NewParam(0, nil, "", first))
		}
		for v := range rest.Variables() {
			all = append(all, types.NewParam(0, nil, "", v.Type()))
		}
		return types.NewTuple(all...)
	}
	s := function.(*types.Signature)
	return types.NewSignatureType(nil, nil, nil, unnamed(receiver, s.Params()), unnamed(nil, s.Results()), s.Variadic())
}

func (w *callers) name(t types.Type) string { return types.TypeString(t, w.qualifier) }

var (
	commonPrefix = regexp.MustCompile(`^github\.com/upkeep-kv/upkeep/|^[^/]*\.[^/]*/`)
	punctuation  = regexp.MustCompile(`\W`)
)

// qualifier imports a package under a name that follows from its path, and is therefore the same for all releases.
// Internal packages are not imported, so lines that use them fail.
func (w *callers) qualifier(p *types.Package) string {
	name := punctuation.ReplaceAllString(commonPrefix.ReplaceAllString(p.Path(), ""), "_")
	if !isInternal(p) {
		w.imports[fmt.Sprintf("import %s %q\n", name, p.Path())] = true
	}
	return name
}
