package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

const goKit = "github.com/upkeep-kv/upkeep/packaging/testing/go"

// goModule creates testing/go, a directory that GOPROXY can name, with the module for Go.
func (r *release) goModule() error {
	c, version, dir := &contents{}, "v"+r.version, "go/"+goKit+"/@v/"
	prefix := goKit + "@" + version + "/"
	c.copy(prefix, r.kitSource("go"), "go.mod", "README.md", "upkeeptest/*.go")
	c.copy(prefix, r.root, "LICENSE")
	errs := []error{r.bundle(dir+version+".zip", newZipper, c)}
	for name, text := range map[string][]byte{
		"list":            []byte(version + "\n"),
		version + ".mod":  c.files[prefix+"go.mod"],
		version + ".info": fmt.Appendf(nil, `{"Version":%q,"Time":%q}`, version, r.at.UTC().Format(time.RFC3339)),
	} {
		errs = append(errs, write(filepath.Join(r.out, "testing", dir, name), text, 0o644))
	}
	return errors.Join(errs...)
}
