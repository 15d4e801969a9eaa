package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// wheelTags contains Python's names of the platforms. The program is linked statically, so it runs with both C libraries of Linux.
var wheelTags = map[platform]string{
	{"linux", "amd64"}:   "manylinux2014_x86_64.musllinux_1_1_x86_64",
	{"linux", "arm64"}:   "manylinux2014_aarch64.musllinux_1_1_aarch64",
	{"linux", "arm"}:     "manylinux2014_armv7l.musllinux_1_1_armv7l",
	{"linux", "386"}:     "manylinux2014_i686.musllinux_1_1_i686",
	{"darwin", "amd64"}:  "macosx_12_0_x86_64",
	{"darwin", "arm64"}:  "macosx_12_0_arm64",
	{"windows", "amd64"}: "win_amd64",
}

// wheel creates the wheel with a platform tag. program is the path of the program that it contains, or "".
func (r *release) wheel(tag, program string) error {
	c, source, name := &contents{}, r.kitSource("python"), "upkeep_testing-"+r.version
	c.copy("", source, "upkeep_testing/*.py", "upkeep_testing/py.typed")
	if program != "" {
		c.put("upkeep_testing/bin/"+filepath.Base(program), c.read(program))
	}
	project := c.read(filepath.Join(source, "pyproject.toml"))
	setting := func(key string) []byte {
		found := regexp.MustCompile(`(?m)^` + key + ` = "(.*)"$`).FindSubmatch(project)
		if found == nil {
			c.err = fmt.Errorf("pyproject.toml has no setting %s", key)
			return nil
		}
		return found[1]
	}
	info := name + ".dist-info/"
	c.copy(info, r.root, "LICENSE")
	c.put(info+"METADATA", fmt.Appendf(nil, `Metadata-Version: 2.1
Name: %s
Version: %s
Summary: %s
License: Apache-2.0
Classifier: Framework :: Pytest
Classifier: Typing :: Typed
Requires-Python: %s
Description-Content-Type: text/markdown

%s`, setting("name"), r.version, setting("description"), setting("requires-python"), c.read(filepath.Join(source, "README.md"))))
	c.put(info+"entry_points.txt", fmt.Appendf(nil, "[pytest11]\nupkeep_testing = %s\n", setting("upkeep_testing")))
	wheel := fmt.Appendf(nil, "Wheel-Version: 1.0\nGenerator: upkeep (%s)\nRoot-Is-Purelib: %t\n", r.version, program == "")
	for part := range strings.SplitSeq(tag, ".") {
		wheel = fmt.Appendf(wheel, "Tag: py3-none-%s\n", part)
	}
	c.put(info+"WHEEL", wheel)
	var record []byte
	for _, name := range slices.Sorted(maps.Keys(c.files)) {
		sum := sha256.Sum256(c.files[name])
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(c.files[name]))
	}
	c.put(info+"RECORD", fmt.Appendf(record, "%sRECORD,,\n", info))
	return r.bundle(name+"-py3-none-"+tag+".whl", newZipper, c)
}
