package backup_test

import (
	"context"
	"errors"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
	"github.com/upkeep-kv/upkeep/tests/support/testfs"
)

// huge is a source whose database is larger than every disk.
type huge struct{ backup.Source }

func (s huge) Image(ctx context.Context) (backup.Image, error) {
	image, err := s.Source.Image(ctx)
	return hugeImage{image}, err
}

type hugeImage struct{ backup.Image }

func (hugeImage) Size() int64 { return 1 << 60 }

// TestNoUploadWithoutRoomToVerify checks that a full backup is not uploaded if there is no space to verify it. The scheduler tries again
// and again, and each upload would be for nothing.
func TestNoUploadWithoutRoomToVerify(t *testing.T) {
	m := newMember(t)
	m.write("a=1")
	disk := testfs.NewFaulty(testfs.NewMem())
	disk.Inject(testfs.Rule{Ops: testfs.OpOpen, Match: ".part-*-full-*", Err: errors.New("the upload began")})
	o := m.options(backup.NewRepository(backup.NewDirectory(disk, "/backups")), backup.Full)
	o.Source = huge{o.Source}
	if _, err := backup.Run(t.Context(), o); !errors.Is(err, backup.ErrNoRoom) {
		t.Errorf("%v, want %v", err, backup.ErrNoRoom)
	}
	o.Verify = false
	if _, err := backup.Run(t.Context(), o); err == nil || errors.Is(err, backup.ErrNoRoom) {
		t.Errorf("without a verification: %v", err)
	}
}
