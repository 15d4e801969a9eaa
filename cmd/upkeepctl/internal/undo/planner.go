package undo

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/keyspace"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// History has the revisions of a store.
type History interface {
	// At returns the keys with a prefix at a revision. The history owns the cursor.
	At(ctx context.Context, prefix string, revision int64) (keyspace.Cursor, error)
	// Later returns the first revision after last that has changed each key with a prefix. It is complete up to the
	// revision upTo.
	Later(ctx context.Context, prefix string, last int64) (later map[string]int64, upTo int64, err error)
}

// Plan writes the plan that takes the revisions first to last back; first must be at least 2. It reads them from a
// history, which must be that of the cluster (see Check), or with nil from the cluster itself. The file is readable
// only by its owner, and is durable on return. After an error, an earlier file is left as it was.
func (j *Job) Plan(ctx context.Context, from History, first, last int64, path string) (*Plan, error) {
	id, current, err := j.header(ctx, j.Prefix)
	if err != nil {
		return nil, err
	}
	if last > current {
		return nil, fmt.Errorf("there is no revision %d; the store is at revision %d", last, current)
	}
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.part")
	if err != nil {
		return nil, err
	}
	defer os.Remove(file.Name())
	p := planner{Plan: &Plan{cluster: id, prefix: j.Prefix}, history: from, first: first, last: last}
	if from == nil {
		err = p.openCluster(ctx, j, current)
	} else {
		err = p.openStates(ctx, j.Prefix)
	}
	if err == nil {
		err = p.write(ctx, file)
	}
	if err == nil && from != nil {
		err = j.Check(ctx, p.Plan)
	}
	if err == nil {
		err = file.Sync()
	}
	if closeErr := file.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = vfs.RenameDurably(vfs.Lenient{FS: vfs.OS{}}, file.Name(), path)
	}
	if err != nil {
		return nil, err
	}
	return p.Plan, p.open(path)
}

// planner compares the states before and after a mistake.
type planner struct {
	*Plan
	history       History
	first, last   int64
	before, after keyspace.Cursor
}

func (p *planner) openStates(ctx context.Context, prefix string) (err error) {
	if p.before, err = p.history.At(ctx, prefix, p.first-1); err != nil {
		return err
	}
	p.after, err = p.history.At(ctx, prefix, p.last)
	return err
}

func (p *planner) write(ctx context.Context, file io.Writer) error {
	later, upTo, err := p.history.Later(ctx, p.prefix, p.last)
	if err != nil {
		return err
	}
	p.upTo = upTo
	out := bufio.NewWriterSize(file, 64<<10) // keeps its first error
	fmt.Fprintf(out, headLine+adviceLine, p.cluster, p.upTo, p.prefix)
	err = keyspace.Compare(ctx, p.before, p.after, func(d keyspace.Difference) error {
		if len(p.witnesses) < 2*witnessCount {
			p.witnesses = append(p.witnesses, witnessOf(p.first-1, d.Key(), d.From), witnessOf(p.last, d.Key(), d.To))
		}
		s := step{key: string(d.Key()), target: d.From, was: d.To.GetModRevision(), later: later[string(d.Key())]}
		_, err := out.Write(s.appendLine(out.AvailableBuffer()))
		return err
	})
	if err == nil {
		err = p.sampleAllKeys(ctx)
	}
	if err != nil {
		return err
	}
	for _, w := range p.witnesses {
		_, _ = out.WriteString(w.line())
	}
	return out.Flush()
}

// sampleAllKeys adds witnesses that remain if the mistake has deleted all keys of the plan.
func (p *planner) sampleAllKeys(ctx context.Context) error {
	keys, err := p.history.At(ctx, "", p.last)
	if errors.Is(err, rpctypes.ErrPermissionDenied) {
		keys, err = p.history.At(ctx, p.prefix, p.last)
	}
	for n := 0; err == nil && n < witnessCount && keys.Pair() != nil; n++ {
		p.witnesses = append(p.witnesses, witnessOf(p.last, keys.Pair().Key, keys.Pair()))
		err = keys.Advance(ctx)
	}
	if errors.Is(err, rpctypes.ErrCompacted) { // the old values matter more
		return nil
	}
	return err
}
