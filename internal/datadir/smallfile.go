package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"

	"github.com/upkeep-kv/upkeep/internal/vfs"
)

// The names of the files.
const (
	Founding = "founding.json"
	Lineage  = "lineage.json"
	LogID    = "log.id"
	Note     = "rebuild.json"
)

// CheckedFiles returns the names of all files.
func CheckedFiles() []string { return []string{Founding, Lineage, LogID, Note} }

// ErrDamaged means that the content of a file is lost.
var ErrDamaged = errors.New("the file is damaged")

// CheckState is the condition of a file whose content can be used.
type CheckState int

const (
	// Sound means that the checksum matches.
	Sound CheckState = iota
	// Unchecked means that the file has no checksum.
	Unchecked
	// Corrected means that one bit is wrong on the disk.
	Corrected
)

const (
	label        = `"checksum":"`
	trailerBytes = len(label + `01234567"}`)
)

// WriteChecked stores content atomically and durably. It must be a JSON object with at least one field, or lines of
// ASCII.
func WriteChecked(files vfs.FS, path string, content []byte) error {
	body := slices.Concat(content, []byte("{"))
	if fields, isObject := bytes.CutSuffix(content, []byte("}")); isObject {
		body = slices.Concat(fields, []byte(","))
	}
	temp := filepath.Join(filepath.Dir(path), TemporaryPrefix+"-"+filepath.Base(path))
	return vfs.WriteFile(files, temp, path, append(body, trailer(body)...))
}

// ReadChecked returns the content that was passed to Write. It does not change the file.
func ReadChecked(files vfs.FS, path string) ([]byte, CheckState, error) {
	file, err := vfs.ReadFile(files, path)
	switch {
	case err != nil:
		return nil, 0, err
	case matches(file):
		return contentOf(file), Sound, nil
	case correct(file):
		return contentOf(file), Corrected, nil
	case bytes.Contains(file, []byte(label)):
	case filepath.Ext(path) == ".json" && isObject(file):
		return bytes.TrimSpace(file), Unchecked, nil
	case filepath.Ext(path) != ".json" && isText(file):
		return file, Unchecked, nil
	}
	return nil, 0, fmt.Errorf("%s: %w", path, ErrDamaged)
}

// WriteJSON is Write for a struct.
func WriteJSON(files vfs.FS, path string, value any) error {
	content, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return WriteChecked(files, path, content)
}

// ReadJSON is Read for a struct. With an error, it returns the zero value.
func ReadJSON[T any](files vfs.FS, path string) (T, error) {
	var value, zero T
	content, _, err := ReadChecked(files, path)
	if err != nil {
		return zero, err
	}
	if err := json.Unmarshal(content, &value); err != nil {
		return zero, fmt.Errorf("%s: %w: %w", path, ErrDamaged, err)
	}
	return value, nil
}

func trailer(body []byte) []byte {
	return fmt.Appendf(nil, `%s%08x"}`, label, crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)))
}

// matches reports whether a file ends with its checksum.
func matches(file []byte) bool {
	end := len(file) - trailerBytes
	return end > 0 && bytes.HasPrefix(file[end:], []byte(label)) && bytes.Equal(file[end:], trailer(file[:end]))
}

// correct flips the one bit with which the checksum matches, and reports whether there is such a bit.
func correct(file []byte) bool {
	for i := range file {
		for bit := range 8 {
			file[i] ^= 1 << bit
			if matches(file) {
				return true
			}
			file[i] ^= 1 << bit
		}
	}
	return false
}

// contentOf removes the checksum from a file.
func contentOf(file []byte) []byte {
	last := len(file) - trailerBytes - 1
	if file[last] == ',' {
		return append(file[:last], '}')
	}
	return file[:last]
}

func isObject(file []byte) bool {
	var fields map[string]json.RawMessage
	return json.Unmarshal(file, &fields) == nil && len(fields) > 0
}

func isText(file []byte) bool {
	isBinary := func(b byte) bool { return b != '\n' && (b < ' ' || b > '~') }
	return bytes.HasSuffix(file, []byte("\n")) && !slices.ContainsFunc(file, isBinary)
}
