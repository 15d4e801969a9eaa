package vfs

import (
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

func TestAwaitDescriptor(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			missing time.Duration // time until a descriptor is available
			err     error         // result of open once a descriptor is available
			want    error
		}{
			{0, nil, nil},
			{0, syscall.ENOSPC, syscall.ENOSPC},
			{10 * time.Second, nil, nil},
			{10 * time.Second, syscall.EIO, syscall.EIO},
			{time.Hour, nil, syscall.EMFILE},
		} {
			start := time.Now()
			err := AwaitDescriptor(func() error {
				if time.Since(start) < c.missing {
					return &fs.PathError{Op: "open", Path: "d", Err: syscall.EMFILE}
				}
				return c.err
			})
			if path, ok := err.(*fs.PathError); ok {
				err = path.Err
			}
			if took := time.Since(start); err != c.want || took < min(c.missing, descriptorTimeout) || took > descriptorTimeout+time.Second {
				t.Errorf("%+v: AwaitDescriptor returned %v after %v", c, err, took)
			}
		}
	})
}
