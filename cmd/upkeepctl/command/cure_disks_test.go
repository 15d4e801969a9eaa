package command

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// However clients have filled the disks, writes come back with what the status prints, and without a larger disk.
//
// One story in eight is a steady load, whose advice is checked as in TestAnyFullDatabase. The others are floods.
func TestAnyFullDisk(t *testing.T) {
	if testing.Short() || virtual.RaceDetector {
		t.Skip("is slow")
	}
	// These two are short. In 55, the deletion of many small keys must fit.
	searchSeeds(t, []uint64{18, 55}, func(t *testing.T, seed uint64) {
		inVirtualTime(t, func(t *testing.T, _ *network) {
			if seed%8 == 2 {
				startStory(t, seed, true).play()
			} else {
				startFlood(t, seed).play()
			}
		})
	})
}

// leastDiskBytes is the smallest disk for which the manual promises that writes come back.
const leastDiskBytes = 256 << 20

// drawDisks makes the disk the limit. Such a story writes a hundred times as much, in large values and without leases.
func (p *playedStory) drawDisks() {
	p.disk = oneOf[int64](p.rng, leastDiskBytes, leastDiskBytes*9/8)
	p.unequal = p.rng.IntN(2) == 0
	p.quota = p.disk - 24<<20 // the disk less its reserve and the WAL
	p.valueBytes = oneOf(p.rng, 9000, 14_000, 50_000)
	p.load = strings.Replace(p.load, "leases", "mixed", 1)
	p.tried = slices.DeleteFunc(p.tried, func(action string) bool { return action == "defrag" || action == "quota" })
}

func (p *playedStory) sizeDisks() {
	if p.disk == 0 {
		return
	}
	for i, m := range p.c.Members() {
		size := p.disk
		if p.unequal && i > 0 {
			size = oneOf(p.rng, size, size*9/8, size*9/8, 4*size)
		}
		m.SizeDisk(size)
	}
	time.Sleep(2 * time.Second) // the members have started on the real disk, and measure it once a second
}

// checkDeletionMakesRoom follows the warning that the data outgrows the disk, which has no command to paste, and
// promises nothing about the history. A quarter of the disk must then be free for new data.
func (p *playedStory) checkDeletionMakesRoom() {
	p.try("delete")
	p.try("compact")
	for range p.quota / 4 / p.stepBytes() {
		if !p.write("import") {
			p.t.Fatal("the deletion has made no room")
		}
	}
}

// checkLeftBehind ends a story with disks. The content takes more than a quarter of a disk, so the others may have
// continued without a member. The status must name such a member, and more space must let it catch up.
func (p *playedStory) checkLeftBehind() {
	if p.disk == 0 || p.t.Failed() {
		return
	}
	revision := p.c.Leader().Server().Revision()
	for range 60 { // a member that has the space catches up meanwhile
		time.Sleep(time.Second)
		for _, m := range p.c.Members() {
			if whyAgain(m) != nil {
				m.Kill()
				m.Restart()
			}
		}
	}
	for _, m := range p.c.Members() {
		if m.Running() && m.Server().Revision() < revision {
			status, _ := runAt(p.t, p.c, "maintenance status")
			status = strings.Join(strings.Fields(status), " ")
			name := m.Server().Figures().Name
			if !strings.Contains(status, "the disk of "+name) || strings.Contains(status, "Tolerates the loss") {
				p.t.Errorf("%s cannot catch up, but the status is: %s", m.Name, status)
			}
		}
	}
	for _, m := range p.c.Members() {
		m.SizeDisk(0)
	}
	p.c.WaitRevision(revision)
	time.Sleep(time.Minute) // for the next attempt to commit
}
