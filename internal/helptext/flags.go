package helptext

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"strings"
)

// Flags is a set of flags that also lists them for the help, in the order in which they were added.
type Flags struct {
	Set  *flag.FlagSet
	List string
}

// NewFlags returns an empty set for a command. The set returns its errors, and prints nothing.
func NewFlags(command string) *Flags {
	set := flag.NewFlagSet(command, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	return &Flags{Set: set}
}

// Add defines a flag. value points to its variable, which contains the default, or it is a function that parses the flag. If the name is
// followed by a word, as in "save DIR", the help shows this word instead of the default.
func (f *Flags) Add(name string, value any, usage string) {
	name, placeholder, _ := strings.Cut(name, " ")
	switch v := value.(type) {
	case *bool:
		f.Set.BoolVar(v, name, *v, usage)
		f.List += Item("--"+name, usage)
		return
	case *int:
		f.Set.IntVar(v, name, *v, usage)
	case *uint64:
		f.Set.Uint64Var(v, name, *v, usage)
	case *float64:
		f.Set.Float64Var(v, name, *v, usage)
	case *string:
		f.Set.StringVar(v, name, *v, usage)
	case func(string) error:
		f.Set.Func(name, usage, v)
	default:
		panic(fmt.Sprintf("helptext: flag --%s has the unsupported type %T", name, value))
	}
	f.List += Item(fmt.Sprintf("--%s '%s'", name, cmp.Or(placeholder, f.Set.Lookup(name).DefValue)), usage)
}
