package replay

import (
	_ "embed"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// edit replaces every occurrence of a text in a file of Go's standard library.
//
// An edit adds no lines, and all new names are marked with go:linkname, which keeps them out of the numbering of symbols. The packages then export
// exactly what they did before, so Go takes most other packages from its build cache. This saves two minutes. Inlining a method of another package
// for the first time also changes the exports; `go list -export -f '{{.BuildID}}' fmt` shows the same ID with the overlay if all is well.
type edit struct{ file, old, edited string }

var edits = []edit{
	// The keys of the hash functions for maps are the same in every process.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); globalRand.state.Init(*seed)"},
	// There is one sequence of random numbers for the process, instead of one for each thread. New threads take nothing from it.
	{"runtime/rand.go", "func rand() uint64 {", "func rand() uint64 { if true { return replayRand() }"},
	{"runtime/rand.go", "mp.cheaprand = rand()", "mp.cheaprand = seed[0]"},
	{"runtime/synctest.go", "func synctestRun(f func()) {", "func synctestRun(f func()) { replayBegin()"},
	// The sequence also chooses among timers with the same time, among the ready cases of a select, and among ready goroutines.
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = rand32()"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "randn(uint32(norder + 1))"},
	{"runtime/proc.go", "if randomizeScheduler && next &&", "if next &&"},
	{"runtime/proc.go", "func runqget(pp *p) (gp *g, inheritTime bool) {", "func runqget(pp *p) (gp *g, inheritTime bool) { replayShuffle(pp)"},
	// A goroutine that yields may continue before all others have had their turn.
	{"runtime/proc.go", "if preempted && sched.gcwaiting.Load() {", "if randn(2) == 0 {"},
	// A goroutine keeps the processor until it blocks, even during a system call.
	{"runtime/proc.go", "func retake(now int64) uint32 {", "func retake(now int64) uint32 { if true { return 0 }"},
	// A mutex does not change its order when a goroutine has waited for long in real time.
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "func internal_sync_nanotime() int64 { if true { return 1 }"},
	// The order in which a select waits for its channels does not depend on their addresses.
	{"runtime/select.go", "// lock all the channels involved in the select", "replayOrder(scases, pollorder, lockorder)"},
	// A run in which all goroutines are blocked ends at once. Go would wait for calls from C, which never come.
	{"runtime/proc.go", "if !iscgo && cgoHasExtraM && ", "if "},
	// The garbage collector runs only while the bubble waits for its clock, and leaves no work in the background.
	{"runtime/synctest.go", "traceBlockSynctest, 0)\n\t\tlock(", "traceBlockSynctest, 0); replayCollect()\n\t\tlock("},
	{"runtime/mgcscavenge.go", "(s *scavengerState) wake() {", "(s *scavengerState) wake() { if true { return }"},
	// The order of a map does not depend on the addresses in its keys.
	{"internal/runtime/maps/map.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/table.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/runtime.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/runtime_fast32.go", "typ.Hasher(", "replayHash(typ, "},
	{"internal/runtime/maps/runtime_fast64.go", "typ.Hasher(", "replayHash(typ, "},
}

var (
	//go:embed additions/runtime.txt
	runtimeAddition string
	//go:embed additions/maps.txt
	mapsAddition string
)

// additions contains the functions that the edits call, by the package to which they are added.
var additions = map[string]string{"runtime": runtimeAddition, "internal/runtime/maps": mapsAddition}

// writeOverlay writes the edited files of the Go installation at goroot into dir. It returns their paths, by the path of the original.
func writeOverlay(goroot, dir string) (map[string]string, error) {
	texts := map[string]string{}
	for _, e := range edits {
		if _, read := texts[e.file]; !read {
			original, err := os.ReadFile(filepath.Join(goroot, "src", e.file))
			if err != nil {
				return nil, misfit(goroot, err.Error())
			}
			texts[e.file] = string(original)
		}
		if !strings.Contains(texts[e.file], e.old) {
			return nil, misfit(goroot, fmt.Sprintf("%s does not contain %q", e.file, e.old))
		}
		texts[e.file] = strings.ReplaceAll(texts[e.file], e.old, e.edited)
	}
	for pkg, text := range additions {
		texts[pkg+"/zz_replay.go"] = text
	}
	replaced := map[string]string{}
	for file, text := range texts {
		path := filepath.Join(dir, "src", file)
		if err := update(path, text); err != nil {
			return nil, err
		}
		replaced[filepath.Join(goroot, "src", file)] = path
	}
	return replaced, nil
}

// update replaces a file at once, because another build may be reading it.
func update(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	next := fmt.Sprint(path, ".", rand.Uint64())
	if err := os.WriteFile(next, []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(next, path)
}

// overlayFlags returns the flags of the build for an overlay in dir. A package exports the names of its files, so the edited files must appear under
// the same names as their originals.
func overlayFlags(dir string) (flags []string) {
	for _, pkg := range slices.Sorted(maps.Keys(additions)) {
		flags = append(flags, fmt.Sprintf(`-gcflags=%s="-trimpath=%s=>$GOROOT"`, pkg, dir))
	}
	return flags
}

func misfit(goroot, cause string) error {
	return fmt.Errorf("the edits for exact replay do not fit the Go in %s: %s. "+
		"Use the version in go.mod, or adapt tests/support/replay/overlay.go",
		goroot, cause)
}
