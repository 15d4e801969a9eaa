package textfile

import (
	"fmt"
	"io"
	"os"
)

// Limit is the largest size of a kind of file, in MiB. It keeps a wrong path, such as that of a database, from
// exhausting the memory. docs/configuration.md states the limits.
type Limit int64

const (
	// Settings is for the config file, the list of machines, a password, a secret and a lab.
	Settings Limit = 1
	// Users is for the users file.
	Users Limit = 4
	// Certificates is for certificates, keys and revocation lists. Only the latter come near it.
	Certificates Limit = 64
)

// Read returns the content of a file, which may be a pipe. Its errors contain the path.
func Read(path string, limit Limit) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if most := int64(limit) << 20; info.Size() <= most || info.IsDir() { // a pipe or a device has no size
		content, err := io.ReadAll(io.LimitReader(f, most+1))
		if err != nil || int64(len(content)) <= most {
			return content, err
		}
	}
	return nil, fmt.Errorf("%s is larger than %d MiB, the limit for such a file: check that the path is right",
		path, limit)
}
