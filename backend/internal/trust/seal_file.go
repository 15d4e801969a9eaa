package trust

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/internal/datadir"
	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// Seal is the content of a small file next to the database. The file of 0.7.0 contains only the text of FreeList.
type Seal struct {
	State boltfile.State `json:"state"`
	// FreeList is the result of boltfile.Seal. Only large files without known damage have it.
	FreeList string `json:"freeList,omitempty"`
	// Sums is nil unless a clean stop has written the seal.
	Sums   *sealedSums `json:"sums,omitempty"`
	Damage *damage     `json:"damage,omitempty"`
	// Marked reports whether the damaged file has Damage.Mark, and Applied is its applied index; see accuses.
	Marked  bool   `json:"marked,omitempty"`
	Applied uint64 `json:"applied,omitempty"`
	// Unconfirmed is the result of State.Unconfirmed.
	Unconfirmed bool `json:"trusted,omitempty"`

	// ReadSeal sets these fields.
	provenance Provenance
	present    boltfile.State // of the file
}

// sealedSums has the checksums of a file at a clean stop.
type sealedSums struct {
	Applied  uint64 `json:"applied"`
	Small    uint64 `json:"small"`    // see Sums
	Revision int64  `json:"revision"` // of the last entry in bucket Key
	// Changes is the sum of the checksums of all entries in bucket Key. Large files and damaged ones lack it.
	Changes *uint64 `json:"changes,omitempty"`
}

// unknownRevision is the value of sealedSums.Revision if the stop could not read the last entry.
const unknownRevision = -1

func SealPath(path string) string { return path + ".seal" }

// RemoveSeal removes the seal of a database, if it has one; see backend.RemoveSeal.
func RemoveSeal(path string) error {
	if err := os.Remove(SealPath(path)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ReadSeal returns the seal of the database at path, without the checksums if they no longer apply. A seal that cannot
// be read counts as none.
func ReadSeal(path string) (s Seal) {
	text, condition, err := datadir.ReadChecked(vfs.OS{}, SealPath(path))
	if condition == datadir.Unchecked {
		return Seal{FreeList: string(text)}
	}
	if err != nil || json.Unmarshal(text, &s) != nil {
		return Seal{}
	}
	if s.present, err = stateAt(path); err != nil {
		return Seal{}
	}
	if s.Sums != nil {
		s.Applied = s.Sums.Applied // the seal of 0.8.0 has it only there
	}
	switch {
	case s.Sums == nil:
	case s.present == s.State:
		s.provenance = Sealed
	default:
		s.provenance, s.Sums = Foreign, nil
	}
	return s
}

func stateAt(path string) (boltfile.State, error) {
	f, err := vfs.OpenShared(path, os.O_RDONLY, 0)
	if err != nil {
		return boltfile.State{}, err
	}
	defer f.Close()
	return boltfile.StateOf(f)
}

func (s Seal) write(path string) error { return datadir.WriteJSON(vfs.OS{}, SealPath(path), s) }
