package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// checkTags returns an error if the commit is tagged as a release of another version. A source tree
// from an archive has no tags, so it is not checked.
func (s source) checkTags(version string) error {
	if _, err := os.Stat(filepath.Join(s.root, ".git")); err != nil {
		return nil
	}
	tags, err := output("git", "-C", s.root, "tag", "--points-at", s.commit)
	if err != nil {
		return err
	}
	return compareTags(strings.Fields(tags), version)
}

var releaseTag = regexp.MustCompile(`^v\d`)

func compareTags(tags []string, version string) error {
	tags = slices.DeleteFunc(tags, func(tag string) bool { return !releaseTag.MatchString(tag) })
	if len(tags) > 0 && !slices.Contains(tags, "v"+version) {
		return fmt.Errorf("the commit has the tag %s, but the programs have version %s; "+
			"correct the tag or internal/release",
			strings.Join(tags, " and "), version)
	}
	return nil
}
