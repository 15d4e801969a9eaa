package advice

import (
	"testing"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Holes move space from the file to the disk. They do not make the disk larger.
func TestHolesAllowNoLargerQuota(t *testing.T) {
	const holes = 700 << 20
	before := &schedulepb.Figures{File: 900 << 20, DiskFree: 20 << 20}
	after := &schedulepb.Figures{
		File: before.File, DiskFree: before.DiskFree + holes, DiskNeeds: &schedulepb.DiskNeeds{Holes: holes},
	}
	if got, want := LimitsOf(true, after).MostQuota, LimitsOf(true, before).MostQuota; got != want {
		t.Errorf("the largest quota is %d MiB with holes, and %d MiB without them", got>>20, want>>20)
	}
}
