package limits

import (
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Name returns a description of what a limit applies to: a prefix, a user or the whole key space.
func Name(limit *schedulepb.Limit) string {
	switch {
	case limit.User != "":
		return "user " + cmdline.Quote(limit.User)
	case len(limit.Prefix) == 0:
		return "the whole key space"
	}
	return "prefix " + cmdline.Quote(string(limit.Prefix))
}

// Bounds returns a description of the limit, such as "1.0 GiB, 2,000 keys, 500 writes per second".
func Bounds(limit *schedulepb.Limit) string {
	var bounds []string
	if limit.Bytes > 0 {
		bounds = append(bounds, humanize.IBytes(uint64(limit.Bytes)))
	}
	if limit.Keys > 0 {
		bounds = append(bounds, count(limit.Keys, "key"))
	}
	if limit.Writes > 0 {
		bounds = append(bounds, count(limit.Writes, "write")+" per second")
	}
	if limit.Reads > 0 {
		bounds = append(bounds, count(limit.Reads, "read")+" per second on each member")
	}
	return strings.Join(bounds, ", ")
}

func count(n int64, what string) string {
	if n != 1 {
		what += "s"
	}
	return humanize.Comma(n) + " " + what
}
