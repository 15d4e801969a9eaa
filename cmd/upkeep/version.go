package main

import (
	"cmp"
	"fmt"
	"io"
	"runtime"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/commit"
	"github.com/upkeep-kv/upkeep/server"
)

func gitSHA() string {
	sha := commit.Hash()
	return cmp.Or(sha[:min(len(sha), 9)], "Not provided (built without version control)")
}

// writeVersion prints the lines of etcd --version, which scripts may depend on, and one with Upkeep's own version.
func writeVersion(w io.Writer) {
	fmt.Fprintf(w, "etcd Version: %s\nGit SHA: %s\nGo Version: %s\nGo OS/Arch: %s/%s\nUpkeep Version: %s\n",
		server.APIVersion, gitSHA(), runtime.Version(), runtime.GOOS, runtime.GOARCH, server.Version)
}
