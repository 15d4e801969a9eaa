package backend

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/upkeep-kv/upkeep/backend/internal/boltfile"
	"github.com/upkeep-kv/upkeep/backend/vfs"
	"github.com/upkeep-kv/upkeep/internal/smallfile"
)

// seal is the content of a small file next to the database. The file of 0.7.0 contains only the text of FreeList.
type seal struct {
	State boltfile.State `json:"state"`
	// FreeList is the result of boltfile.Seal. Only large files without known damage have it.
	FreeList string `json:"freeList,omitempty"`
	// Sums is nil unless a clean stop has written the seal.
	Sums   *sealedSums `json:"sums,omitempty"`
	Damage *damage     `json:"damage,omitempty"`
	// Marked reports whether the damaged file has Damage.Mark, and Applied is its applied index; see accuses.
	Marked  bool   `json:"marked,omitempty"`
	Applied uint64 `json:"applied,omitempty"`
	// Trusted is the result of Backend.Trusted.
	Trusted bool `json:"trusted,omitempty"`

	// readSeal sets these fields.
	provenance Provenance
	present    boltfile.State // of the file
}

// sealedSums has the checksums of a file at a clean stop.
type sealedSums struct {
	Applied  uint64 `json:"applied"`
	Small    uint64 `json:"small"`    // see written
	Revision int64  `json:"revision"` // of the last entry in bucket Key
	// Changes is the sum of the checksums of all entries in bucket Key. Large files and damaged ones lack it.
	Changes *uint64 `json:"changes,omitempty"`
}

// unknownRevision is the value of sealedSums.Revision if the stop could not read the last entry.
const unknownRevision = -1

func sealPath(path string) string { return path + ".seal" }

// RemoveSeal makes the next start treat the file at path as after a crash. It also forgets that the file is damaged.
func RemoveSeal(path string) error {
	if err := os.Remove(sealPath(path)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// readSeal returns the seal of the database at path, without the checksums if they no longer apply. A seal that cannot
// be read counts as none.
func readSeal(path string) (s seal) {
	text, condition, err := smallfile.Read(vfs.OS{}, sealPath(path))
	if condition == smallfile.Unchecked {
		return seal{FreeList: string(text)}
	}
	if err != nil || json.Unmarshal(text, &s) != nil {
		return seal{}
	}
	if s.present, err = stateAt(path); err != nil {
		return seal{}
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

func (s seal) write(cfg *Config) error { return smallfile.WriteJSON(vfs.OS{}, sealPath(cfg.Path), s) }
