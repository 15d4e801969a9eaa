package command

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/server/config"
)

// spanVar adds a flag for a duration. The flag accepts the same formats as the flags of upkeep, such as 30d. Use
// spanVar only for flags that etcdctl does not have.
func spanVar(flags *pflag.FlagSet, field *time.Duration, name string, preset time.Duration, usage string) {
	*field = preset
	addAmount(flags, &amount[time.Duration]{field, "duration", config.ParseSpan, time.Duration.String}, name, usage)
}

// sizeVar adds a flag for a number of bytes. The flag accepts the same formats as the flags of upkeep, such as 100GiB.
// Use sizeVar only for flags that etcdctl does not have.
func sizeVar(flags *pflag.FlagSet, field *int64, name, usage string) {
	addAmount(flags, &amount[int64]{field, "size", config.ParseSize, formatSize}, name, usage)
}

// capacityVar is like sizeVar, for the size of a database or a repository. It refuses a number without a unit if it is
// so small that the unit was surely forgotten.
func capacityVar(flags *pflag.FlagSet, field *int64, name, usage string) {
	parse := func(text string) (int64, error) {
		n, err := config.ParseSize(text)
		if n > 0 && n < 1<<20 && !strings.ContainsFunc(text, unicode.IsLetter) {
			return 0, fmt.Errorf("this means only %d bytes: add a unit, such as MiB or GiB", n)
		}
		return n, err
	}
	addAmount(flags, &amount[int64]{field, "size", parse, formatSize}, name, usage)
}

func formatSize(n int64) string { return strconv.FormatInt(n, 10) }

func addAmount[T comparable](flags *pflag.FlagSet, value *amount[T], name, usage string) {
	flags.Var(value, name, usage)
	var zero T
	if *value.field == zero {
		flags.Lookup(name).DefValue = "" // do not show a default
	}
}

// amount implements pflag.Value.
type amount[T any] struct {
	field  *T
	kind   string
	parse  func(string) (T, error)
	format func(T) string
}

func (a *amount[T]) Type() string   { return a.kind }
func (a *amount[T]) String() string { return a.format(*a.field) }

func (a *amount[T]) Set(text string) (err error) {
	*a.field, err = a.parse(text)
	return err
}
