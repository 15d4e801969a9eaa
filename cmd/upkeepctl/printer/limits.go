package printer

import (
	"fmt"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/quota/limits"
)

// Limits prints the limits and their current usage.
func (p *Inspect) Limits(r *upkeeppb.LimitsResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	if len(r.Limits) == 0 {
		fmt.Fprintln(p.out, p.connection.Complete("There are no limits. To set one, run "+cmdline.Ctl("limit set")+"."))
		return nil
	}
	columns := []column{
		{name: "#", right: true}, // the label in the metrics of a cluster with authentication
		{name: "LIMIT OF", elastic: true}, {name: "BYTES", right: true}, {name: "KEYS", right: true},
		{name: "WRITES/S", right: true}, {name: "READS/S", right: true}, {name: "WAITING", right: true}, {name: "REFUSED", right: true},
		{name: "WHAT", elastic: true},
	}
	var rows [][]string
	counting := false
	for i, use := range r.Limits {
		limit := use.Limit
		name := "(all keys)"
		switch {
		case limit.User != "":
			name = "user " + limit.User
		case len(limit.Prefix) > 0:
			name = bytesText(limit.Prefix, int64(len(limit.Prefix)))
		}
		if use.Counting {
			name += " *"
			counting = true
		}
		rows = append(rows, []string{
			strconv.Itoa(i + 1), name,
			used(limit, bytesize.Text, use.Bytes, limit.Bytes), used(limit, humanize.Comma, use.Keys, limit.Keys),
			rateText(limit.Writes), rateText(limit.Reads), humanize.Comma(use.Waiting), humanize.Comma(use.Refused), use.Label,
		})
	}
	if err := p.table(columns, rows); err != nil {
		return err
	}
	if counting {
		p.line("* The keys are still being counted. Until then, bytes and keys are not enforced.")
	}
	for _, use := range r.Limits {
		if by := use.LastRefused; by != nil {
			p.line("%s: the last refused request was %s.", limits.Name(use.Limit), requestText(by))
		}
		if by := use.LastWaited; by != nil && use.Waiting > 0 {
			p.line("%s: the last delayed request was %s.", limits.Name(use.Limit), requestText(by))
		}
	}
	if r.Suspended != "" {
		p.line("%s", p.connection.Complete(r.Suspended))
	}
	for _, m := range r.Missing {
		p.line("Requests to %s are not included: it %s.", m.Name, p.connection.Complete(m.Reason))
	}
	return nil
}

// used returns the current number of bytes or keys under a limit, and their bound if there is one. For a limit that
// bounds only rates, used returns "-", because the server does not count the bytes and keys under such a limit.
func used(limit *schedulepb.Limit, text func(int64) string, now, bound int64) string {
	switch {
	case limit.Bytes == 0 && limit.Keys == 0:
		return "-"
	case bound == 0:
		return text(now)
	}
	return text(now) + " of " + text(bound)
}

func rateText(perSecond int64) string {
	if perSecond == 0 {
		return "-"
	}
	return humanize.Comma(perSecond)
}

func requestText(r *schedulepb.LimitedRequest) string {
	text := "at " + at(r.Time)
	if r.User != "" {
		text += fmt.Sprintf(" from user %q", r.User)
	}
	if r.Address != "" {
		text += " from " + r.Address
	}
	return text
}

// Limit prints the result of a change to a limit.
func (p *Inspect) Limit(change *schedulepb.SetLimit, r *upkeeppb.SetLimitResponse) error {
	if done, err := p.asJSON(r); done {
		return err
	}
	name := limits.Name(&schedulepb.Limit{Prefix: change.Prefix, User: change.User})
	if r.Limit == nil {
		p.line("The limit of %s has been removed.", name)
		return nil
	}
	p.line("The limit of %s is now %s.", name, limits.Bounds(r.Limit))
	return nil
}
