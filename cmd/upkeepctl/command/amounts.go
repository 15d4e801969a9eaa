package command

import (
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/server/config"
)

// spanVar adds a flag for a duration. The flag accepts the same formats as the flags of upkeep, such as 30d. Use
// spanVar only for flags that etcdctl does not have.
func spanVar(flags *pflag.FlagSet, field *time.Duration, name string, preset time.Duration, usage string) {
	*field = preset
	addAmount(flags, &amount[time.Duration]{field, "duration", config.ParseSpan, time.Duration.String}, name, usage)
}

// capacityVar adds a flag for the size of a database or a repository. The flag accepts the same formats as the flags of
// upkeep, such as 100GiB. Use capacityVar only for flags that etcdctl does not have.
func capacityVar(flags *pflag.FlagSet, field *int64, name, usage string) {
	addAmount(flags, &amount[int64]{field, "size", config.ParseCapacity, formatWhole[int64]}, name, usage)
}

// wholeVar adds a flag for a number. As in the flags of upkeep, 010 is ten. Use wholeVar only for flags that etcdctl
// does not have.
func wholeVar[T int | int32 | int64](flags *pflag.FlagSet, field *T, name, usage string) {
	addAmount(flags, &amount[T]{field, "int", config.ParseWhole[T], formatWhole[T]}, name, usage)
}

func formatWhole[T int | int32 | int64](n T) string { return strconv.FormatInt(int64(n), 10) }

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
