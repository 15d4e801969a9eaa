package boot

import (
	"errors"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"syscall"

	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
	"github.com/upkeep-kv/upkeep/server/cluster/joining"
	"github.com/upkeep-kv/upkeep/server/config"
)

// foundingFile is the name of the file that a member with --join has next to its database. It contains the ID of the disk, the name and the
// peer URLs of the member, and the founders if it is one of them.
const foundingFile = datadir.Founding

// ReadFounding returns the content of the file, or the zero value if there is none. A damaged file counts as none: a member finds the same
// information in its member list, and a machine without data continues like one with a new disk.
func (d Dir) ReadFounding(files vfs.FS) (joining.FoundingState, error) {
	s, err := datadir.ReadJSON[joining.FoundingState](files, filepath.Join(d.Snap, foundingFile))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, datadir.ErrDamaged) {
		return s, nil
	}
	if err != nil {
		return s, dirError("--data-dir", d.Root, err)
	}
	return s, nil
}

func (d Dir) writeFounding(files vfs.FS, s joining.FoundingState) error {
	return datadir.WriteJSON(files, filepath.Join(d.Snap, foundingFile), s)
}

// RemoveUnstarted removes the directory of a member that has no data. It fails if the directory has other files than
// those of a machine that waits to join.
func (d Dir) RemoveUnstarted() error { return datadir.RemoveUnstarted(d.MemberPath()) }

// locate sets the name and the URLs of a member with --join, unless its flags contain them. They are in the member list, or in the file if
// the member has not applied the list yet. If the member has moved, it corrects them later; see responder.Responder.
func (b *Boot) locate() error {
	if !b.Config.Joins() {
		return nil
	}
	members, err := b.knownMembers()
	if err != nil {
		return err
	}
	state, err := b.dir.ReadFounding(b.Disk.Files())
	if err != nil {
		return err
	}
	self := state.Self
	if own, found := members.Member(b.id); found {
		self.PeerURLs = own.PeerURLs
		if own.Name != "" && own.Name != config.DefaultName { // a restored member has the default name, unless the operator has set one
			self.Name = own.Name
		}
	}
	if self.Name == "" {
		self.Name, _ = os.Hostname()
	}
	if len(self.PeerURLs) == 0 {
		own := url.URL{Scheme: b.Config.PeerScheme(), Host: net.JoinHostPort(self.Name, b.Config.ListenPeerURLs[0].Port())}
		self.PeerURLs = []string{own.String()}
	}
	if self.PeerURLs, err = b.locateCopy(self.PeerURLs, len(members.Members()) == 1); err != nil {
		return err
	}
	b.Config, err = b.Config.Located(self.Name, self.PeerURLs)
	return err
}
