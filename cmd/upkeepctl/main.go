// Upkeepctl is the command-line client and offline tool for Upkeep.
//
//	upkeepctl put greeting hello
//	upkeepctl get greeting
//	upkeepctl endpoint status --cluster -w table
//	upkeepctl snapshot save /backup/db && upkeepctl snapshot status /backup/db
//
// It accepts the command lines of etcdctl and etcdutl and prints the same output, so scripts written for those tools
// work unchanged. docs/compatibility.md lists the exceptions.
package main

import (
	"os"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/experimental"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/command"
	"github.com/upkeep-kv/upkeep/internal/tty"
	"github.com/upkeep-kv/upkeep/proto/buffers"
)

func main() {
	delayFirstCollection()
	tty.EnableEscapeCodes()
	experimental.SetDefaultBufferPool(&buffers.Pool{}) // halves the processor time for saving a snapshot
	cobra.EnablePrefixMatching = true                  // allows `upkeepctl mem li`, as etcdctl does
	os.Exit(command.RunAs(os.Args[0], os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// delayFirstCollection lets the heap reach 32 MiB instead of 4 before the garbage collector first runs. Most commands
// end earlier, and until then need nearly all that they have allocated. Larger heaps are collected as usual.
func delayFirstCollection() {
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(800) // also scales the smallest heap
	garbage := new(*byte)            // the first collection finds it
	runtime.AddCleanup(garbage, func(percent int) { debug.SetGCPercent(percent) }, usual)
}
