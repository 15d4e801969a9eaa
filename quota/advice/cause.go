package advice

import (
	"fmt"

	"github.com/upkeep-kv/upkeep/internal/bytesize"
	"github.com/upkeep-kv/upkeep/quota/room"
)

// part is a part of the file.
type part int

const (
	keys part = iota
	leases
	retainedHistory
	expiredHistory // the retention allows to compact it
	emptySpace     // a defragmentation frees it
)

// largestContent returns the largest part of a defragmented file, and its size. The history counts as a whole, and is
// named after its larger part.
func (s Situation) largestContent() (part, int64) {
	data, history := s.data()+s.MoreData, s.retained()+s.expired()+s.MoreHistory
	ofLeases := int64(float64(data) * float64(s.Account.GetLeases()) / float64(max(s.Account.GetData(), 1)))
	switch largest := max(data-ofLeases, ofLeases, history); {
	case largest == data-ofLeases:
		return keys, largest
	case largest == ofLeases:
		return leases, largest
	case s.expired() > history/2:
		return expiredHistory, largest
	}
	return retainedHistory, history
}

// LargestData returns the name and the counted size of the largest content, or "" if that is the history.
func (s Situation) LargestData() (name string, bytes int64) {
	switch largest, _ := s.largestContent(); largest {
	case keys:
		return "current data", s.Account.Data - s.Account.Leases
	case leases:
		return "leases", s.Account.Leases
	}
	return "", 0
}

// mostlyData reports whether keys or leases are the largest content, and large enough to matter.
func (s Situation) mostlyData() bool {
	largest, size := s.largestContent()
	return (largest == keys || largest == leases) && size > min(s.File, s.Quota)/4
}

// cause returns the largest part of the file. Writes can leave more empty space than they fill, so history that
// nothing compacts counts three times against this space.
func (s Situation) cause() part {
	largest, size := s.largestContent()
	if largest == retainedHistory && !s.Retention.Enabled() {
		size *= 3
	}
	if size < s.File-s.Packed[room.Defragment] {
		return emptySpace
	}
	return largest
}

func (s Situation) causeText() string {
	if s.Account == nil {
		return ""
	}
	name := [...]string{
		keys:            "the current data fills the database",
		leases:          "leases fill the database",
		retainedHistory: "the retained history fills the database",
		expiredHistory:  "history that is due for compaction fills the database",
		emptySpace:      "the largest part of the file is empty space",
	}[s.cause()]
	if (s.cause() == retainedHistory || s.cause() == expiredHistory) && !s.Retention.Enabled() {
		name = "history fills the database, because no retention compacts it"
	}
	a, size := s.Account, bytesize.Text
	data := size(a.Data) + " of data"
	if largest, _ := s.largestContent(); largest == leases {
		data = fmt.Sprintf("%s of leases, %s of other data", size(a.Leases), size(a.Data-a.Leases))
	}
	limit := "its quota is " + size(s.Quota)
	if s.DiskFull {
		limit = "its disk is nearly full"
	}
	return fmt.Sprintf("%s. %s has %s and %s of history in a file of %s, and %s",
		name, s.Name, data, size(a.History), size(s.File), limit)
}
