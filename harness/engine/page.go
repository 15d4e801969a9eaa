package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/upkeep-kv/upkeep/server/api/console"
)

var notInFileName = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

const longestFileName = 100

// savePage writes the recording as a page that plays without a cluster, and returns its path. It never replaces a file,
// because tests in several processes may have the same name.
func savePage(c *Cluster, title string) (path string, err error) {
	var file struct {
		*Recording
		Note string `json:"note"`
	}
	recorded, encode := c.recorded(0, c.messages.Recorder.Keep)
	encode()
	file.Recording, file.Note, recorded.Clock = recorded, title, "held"
	data, err := json.Marshal(map[string]any{"recording": file})
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(c.settings.RecordDir, 0o750); err != nil {
		return "", err
	}
	name := strings.Trim(notInFileName.ReplaceAllString(title, "-"), "-")
	name = cmp.Or(name[max(0, len(name)-longestFileName):], "recording")
	for n, suffix := 2, ""; ; n, suffix = n+1, fmt.Sprint("-", n) {
		path = filepath.Join(c.settings.RecordDir, name+suffix+".html")
		out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644) //nolint:gosec // CI collects it
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		_, err = out.Write(console.Standalone("replication/saved.js", title, data))
		return path, errors.Join(err, out.Close())
	}
}
