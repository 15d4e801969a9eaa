package cluster

import "slices"

// Disk puts the members with the given indexes on one disk of the given size, from their first start on. See also
// [Member.SizeDisk].
func Disk(bytes int64, members ...int) Option {
	return func(o *options) { o.disks = append(o.disks, diskOption{bytes, members}) }
}

type diskOption struct {
	bytes   int64
	members []int
}

// sizedDisk is a disk from the option Disk, with all members that have ever used it.
type sizedDisk struct {
	bytes   int64
	members []*Member
}

func (c *Cluster) createDisks() {
	for _, o := range c.options.disks {
		d := &sizedDisk{bytes: o.bytes}
		for _, i := range o.members {
			d.add(c.Member(i))
		}
		c.disks = append(c.disks, d)
	}
}

func (d *sizedDisk) add(m *Member) {
	d.members = append(d.members, m)
	var dirs []string
	for _, m := range d.members {
		dirs = append(dirs, m.DataDir())
	}
	for _, m := range d.members {
		m.machine.ShareDisk(d.bytes, dirs)
	}
}

// UseDiskOf puts a new member on the disk that another one has from the option Disk. That one may have been removed.
func (m *Member) UseDiskOf(other *Member) {
	c := m.cluster
	c.t.Helper()
	i := slices.IndexFunc(c.disks, func(d *sizedDisk) bool { return slices.Contains(d.members, other) })
	if i < 0 {
		c.t.Fatalf("cluster: UseDiskOf %s: it has no disk from the option Disk", other.Name)
	}
	c.disks[i].add(m)
}
