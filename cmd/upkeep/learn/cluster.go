package learn

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/local"
	"github.com/upkeep-kv/upkeep/course/lab"
	"github.com/upkeep-kv/upkeep/course/labrun"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
)

// cluster is the cluster that a lab runs on. It implements lab.Cluster.
type cluster struct {
	labrun.Runner
	members  *local.Cluster
	programs programs
	stopJobs func() // ends the learner's background jobs
}

// settings configure a cluster, in addition to the settings in the lab's file.
type settings struct {
	// program is the path of the program that the members run; "" means this program.
	program string
	// etcd is set if program is etcd.
	etcd bool
	// processes is set if each member is a process, instead of running in virtual time.
	processes bool
	basePort  int
	programs  programs
	// page serves the lab to the console; nil means no console.
	page http.Handler
	// pageAddress is the address of an earlier console, which the new one takes over if it can. It may be "".
	pageAddress string
}

// startCluster starts the cluster that a lab describes, and makes its first member the leader.
func startCluster(ctx context.Context, l *lab.Lab, s settings) (*cluster, error) {
	s.processes = s.processes || s.program != "" || l.Spare > 0
	if s.processes && l.Virtual {
		return nil, errors.New("this lab needs virtual time, which is not possible with processes, with etcd, or with spare members")
	}
	dir, err := newDir(l.Members + l.Spare)
	if err != nil {
		return nil, err
	}
	c := &cluster{programs: s.programs, stopJobs: func() {}}
	c.Runner = labrun.Runner{Dir: dir, Root: dir, Founders: l.Members, Virtual: !s.processes, Plain: !l.Shell}
	flags := l.Flags
	if !s.etcd {
		flags = labrun.Flags(l)
	}
	c.members, err = local.Lead(ctx, local.Settings{
		Founders: l.Members, Spare: l.Spare, Virtual: c.Virtual, BasePort: s.basePort, DataDir: dir, Program: s.program, Console: s.page,
		Flags: flags, FlagsFor: l.FlagsFor, ConsoleAddress: s.pageAddress,
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	c.Cluster, c.Program = c.members.Cluster.(*localcluster.Cluster), c.program
	if l.Members > 1 {
		if err := c.MakeFirstLead(ctx); err != nil {
			return nil, errors.Join(err, c.close())
		}
	}
	if c.Virtual {
		// Create a link from each member's name to its data, so that the commands of a lab can use the name as a path.
		// Windows lets only some users create links, but $dir1 works everywhere.
		for _, m := range c.members.Members() {
			if err := os.Symlink(m.DataDir, filepath.Join(dir, m.Name)); err != nil && runtime.GOOS != "windows" {
				return nil, errors.Join(err, c.close())
			}
		}
	}
	if err := c.Prepare(ctx, l, s.etcd); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

func (c *cluster) close() error {
	c.stopJobs()
	c.Stop()
	c.members.Close()
	return os.RemoveAll(c.Dir)
}
