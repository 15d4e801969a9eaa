package wide

import (
	"math"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Floor has the parts of an operation's time that a faster server could not save. Each is a low estimate, because a
// high one would excuse a slow server.
type Floor struct {
	// Client is the CPU time of the client, with the program for which it needs less. Its threads can run in parallel,
	// so at most the time in which the second program's servers do not work counts.
	Client time.Duration
	// Fsync is one fdatasync of one page, if the operation is durable. Members sync in parallel.
	Fsync time.Duration
	// Bcrypt is the CPU time of one hash at the default cost, if the operation sets or checks a password.
	Bcrypt time.Duration
}

// Limit names the largest part of a floor.
type Limit string

const (
	NoLimit     Limit = ""
	ClientLimit Limit = "client"
	// CommandLimit is that of a client that is a command. Unlike the other limits, a faster upkeepctl could lower it.
	CommandLimit Limit = "command"
	FsyncLimit   Limit = "fsync"
	BcryptLimit  Limit = "bcrypt"
)

// Limit returns what keeps the second program from half of the time of the first. It returns NoLimit if the program has
// reached half, or if the floor leaves room for that.
func (r Result) Limit() Limit {
	f := r.Floor
	switch largest := max(f.Client, f.Fsync, f.Bcrypt); {
	case r.Share <= 0.5 || f.Client+f.Fsync+f.Bcrypt <= r.Took[0]/2:
		return NoLimit
	case largest == f.Bcrypt:
		return BcryptLimit
	case largest == f.Fsync:
		return FsyncLimit
	case r.Command:
		return CommandLimit
	}
	return ClientLimit
}

// measureFor fills in the parts that a job needs besides its client. The speed of a disk varies over time, so they are
// measured right after each job.
func (f *Floor) measureFor(j job, dir string) {
	if j.in&durable != 0 {
		f.Fsync = fsyncTime(dir)
	}
	if j.in&withPassword != 0 {
		f.Bcrypt = min(bcryptTime(), bcryptTime())
	}
}

func bcryptTime() time.Duration {
	before := ownCPU()
	must(bcrypt.GenerateFromPassword([]byte(password), bcrypt.DefaultCost))
	return ownCPU() - before
}

// fsyncTime returns the fastest of ten syncs. They overwrite one page, so that no metadata changes, as in a WAL.
func fsyncTime(dir string) time.Duration {
	file := must(vfs.OS{}.Create(filepath.Join(dir, "floor")))
	defer os.Remove(file.Name())
	defer file.Close()
	page := make([]byte, 4096)
	fastest := time.Duration(math.MaxInt64)
	for range 10 {
		began := time.Now()
		must(file.WriteAt(page, 0))
		check(file.Datasync())
		fastest = min(fastest, time.Since(began))
	}
	return fastest
}
