// Package wide times every call of the API and every command that reads or writes data, on etcd and on Upkeep. Its
// purpose is to find the operations that nobody has tuned.
//
// An operation is an entry in one of the tables in the files table_*.go:
//
//	{"delete 1,000 keys", small | large | durable, func(t *trial) {
//		prefix := t.fill(1000, noLease)
//		r := must(t.timed.DeleteRange(t.ctx, &pb.DeleteRangeRequest{Key: prefix, RangeEnd: end(prefix)}))
//		want(r.Deleted, 1000)
//	}},
//
// This entry is measured four times: in two settings, through gRPC and through HTTP. The clock runs from the first
// request through t.timed until the last answer has arrived. Requests through t.plain, as in t.fill, prepare and clean
// up. If must or want fails, the operation is reported as failed, and has no time.
//
// The marks durable and withPassword say what no server can leave out; see Floor.
//
// An operation must work without the others. It may leave keys that begin with a name from t.fresh, and must take back
// all other changes, except for new revisions.
//
// Both programs run throughout a setting, and take turns in short batches; see compare.
package wide

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"
)

// Config describes a run.
type Config struct {
	// Programs has etcd first. The shares are those of the second program.
	Programs [2]Program
	// Only selects operations by their full names, such as "get, HTTP, large".
	Only *regexp.Regexp
	// Each is the time for an operation in one setting and through one interface. Slow operations take longer. All
	// get less if the deadline of the run requires it.
	Each time.Duration
	// Once executes each operation only once, to see that it works.
	Once bool
	// Keys is the size of the large store. The numbers of leases and roles are proportional to it.
	Keys int
	// Dir is a directory for files.
	Dir string
	// Progress receives a line for each setting and each result.
	Progress io.Writer
}

// Program is a server with its command-line tools.
type Program struct {
	Name string
	Ours bool // it is Upkeep
	// Ctl and Utl are the paths of the programs with the commands of etcdctl and of etcdutl.
	Ctl, Utl string
	// Start starts a new cluster, without waiting for it. scheme is that of its endpoints.
	Start func(members int, scheme string, flags []string) (*Cluster, error)
}

// Cluster is a running cluster.
type Cluster struct {
	Endpoints []string
	// CPU returns the CPU time that all members have used. It fails if a member has ended.
	CPU  func() (time.Duration, error)
	Stop func()
}

// operation is an entry of a table. run executes it once.
type operation struct {
	name string
	in   places
	run  func(t *trial)
}

// way is an interface of the servers.
type way string

const (
	viaGRPC    way = "gRPC"
	viaHTTP    way = "HTTP"
	viaCommand way = "command"
)

// job is an operation in one setting, through one interface.
type job struct {
	operation
	way      way
	fullName string
}

// jobsIn returns the jobs of a setting whose names match.
func jobsIn(s setting, only *regexp.Regexp) (jobs []job) {
	add := func(table []operation, ways ...way) {
		for _, o := range table {
			for _, w := range ways {
				name := fmt.Sprintf("%s, %s, %s", o.name, w, s.name)
				unavailable := w == viaHTTP && o.in&notOverHTTP != 0
				if o.in&s.place != 0 && !unavailable && only.MatchString(name) {
					j := job{o, w, name}
					if w == viaCommand && s.place == roles {
						j.in |= withPassword // each command logs in
					}
					jobs = append(jobs, j)
				}
			}
		}
	}
	add(slices.Concat(readCalls, writeCalls, watchCalls, leaseCalls, lockCalls, clusterCalls, authCalls),
		viaGRPC, viaHTTP)
	add(pages, viaHTTP)
	add(slices.Concat(dataCommands, historyCommands, clusterCommands, fileCommands, authCommands), viaCommand)
	return jobs
}

// Run measures the selected operations. An operation that fails does not end the run; its result has the error. If
// the run ends early, as at the deadline of ctx, Run returns the results so far with the error.
func Run(ctx context.Context, c Config) (results []Result, err error) {
	total := 0
	for _, s := range settings {
		total += len(jobsIn(s, c.Only))
	}
	if total == 0 {
		return nil, fmt.Errorf("no operation matches %q; their names are like \"get, HTTP, large\"", c.Only)
	}
	for _, s := range settings {
		if jobs := jobsIn(s, c.Only); len(jobs) > 0 {
			more, err := c.runIn(ctx, s, jobs, total-len(results))
			results = append(results, more...)
			if err != nil {
				return results, fmt.Errorf("the row has ended after %d of %d operations, in the setting %q: %w",
					len(results), total, s.name, cmp.Or(ended(ctx), err))
			}
		}
	}
	return results, nil
}

// ended is like ctx.Err, but does not wait for the timer of the deadline, which a server may notice first.
func ended(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		return context.DeadlineExceeded
	}
	return ctx.Err()
}

// timeForJob returns the time for the first of the jobs that are left. Together they get at most half of the time until
// the deadline. The other half is for slow operations, and for preparing and tidying the stores.
func (c Config) timeForJob(ctx context.Context, left int) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(c.Each, time.Until(deadline)/time.Duration(2*left))
	}
	return c.Each
}

// runIn measures the jobs of a setting. left also counts those of later settings.
func (c Config) runIn(ctx context.Context, s setting, jobs []job, left int) (results []Result, err error) {
	data := newData(s.keys(c.Keys))
	var sides [2]*side
	for i, program := range c.Programs {
		began := time.Now()
		if sides[i], err = openSide(ctx, c, program, s, data); err != nil {
			return nil, fmt.Errorf("%s: %w", program.Name, err)
		}
		defer sides[i].close()
		fmt.Fprintf(c.Progress, "%s: %s serves at %s, after %.1f s\n",
			s.name, program.Name, sides[i].Endpoints[0], time.Since(began).Seconds())
	}
	for _, j := range jobs {
		began := time.Now()
		r := c.measure(ctx, j, sides, c.timeForJob(ctx, left-len(results)))
		for _, one := range sides {
			if err := one.try(ctx, viaGRPC, (*trial).tidy); err != nil {
				return results, errors.Join(r.Err, fmt.Errorf("%s, after %q: %w", one.Name, j.fullName, err))
			}
		}
		fmt.Fprintf(c.Progress, "%4.1f s  %s\n", time.Since(began).Seconds(), r)
		results = append(results, r)
	}
	return results, nil
}

func (c Config) measure(ctx context.Context, j job, sides [2]*side, limit time.Duration) Result {
	batch := func(i, trials int) (cost, error) { return sides[i].batch(ctx, j, trials) }
	clear(sides[1].used)
	pairs, err := compare(batch, limit, c.Once)
	r := newResult(j.fullName, pairs, sides[1].used, err)
	r.Command = j.way == viaCommand
	if r.Err == nil {
		r.Err = catch(func() { r.Floor.measureFor(j, c.Dir) })
	}
	return r
}
