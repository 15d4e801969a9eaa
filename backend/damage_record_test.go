package backend

import (
	"errors"
	"os"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// defragOffline defragments a closed file as another program would.
func defragOffline(t *testing.T, path string) {
	from, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	must(t, err)
	to, err := bolt.Open(path+".new", 0o600, &bolt.Options{NoSync: true})
	must(t, err)
	must(t, errors.Join(bolt.Compact(to, from, 0), to.Close(), from.Close(), os.Rename(path+".new", path)))
}

// committedUpTo returns a backend that has committed each revision by itself.
func committedUpTo(t *testing.T, revision int) *Backend {
	b := open(t, Config{NoSync: true})
	for i := 2; i <= revision; i++ {
		put(b, i, "v")
		flush(t, b)
	}
	return b
}

func TestVerdictBelongsToTheData(t *testing.T) {
	another := func(revision int) func(*testing.T, string) {
		return func(t *testing.T, path string) {
			other := committedUpTo(t, revision)
			must(t, errors.Join(other.Close(), os.Rename(other.Path(), path)))
		}
	}
	for name, c := range map[string]struct {
		marked, crash, stays bool
		change               func(t *testing.T, path string)
	}{
		"defragmented":                  {marked: true, change: defragOffline, stays: true},
		"defragmented after a crash":    {marked: true, crash: true, change: defragOffline, stays: true},
		"defragmented without a mark":   {change: defragOffline, stays: true},
		"older database":                {marked: true, change: another(5)},
		"older database without a mark": {change: another(5)},
		"database at the same index":    {marked: true, change: another(11)},
		"newer database after a crash":  {marked: true, crash: true, change: another(20)},
	} {
		t.Run(name, func(t *testing.T) {
			b := committedUpTo(t, 10)
			b.Condemn(errors.New("outvoted"))
			must(t, b.Verify(t.Context())) // does not end this verdict
			if c.marked {
				must(t, b.RecordDamage(t.Context()))
			}
			put(b, 11, "v")
			if flush(t, b); c.crash {
				b.Abandon()
			}
			_ = b.Close()
			for range 2 { // the first start writes the seal again
				c.change(t, b.Path())
				again, err := Open(Config{Path: b.Path(), NoSync: true})
				if err == nil {
					err = errors.Join(again.Damage(), again.Close())
				}
				if (err != nil) != c.stays || c.stays && !errors.Is(err, ErrCorrupt) {
					t.Fatalf("the start returns %v", err)
				}
			}
		})
	}
}
