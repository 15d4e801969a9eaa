package smoke

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// windows builds the programs for Windows and prepares Wine to run them. Wine's own files are kept in bin/wine, because
// creating them takes half a minute.
func windows(t testing.TB) *programs {
	wine, err := exec.LookPath("wine")
	if err != nil {
		t.Skip("Wine is not installed; it is needed to run the programs for Windows")
	}
	bin := filepath.Join(proc.Root(t), "bin")
	built := filepath.Join(bin, "windows") + "/"
	// tests/prove sets UPKEEP_TEST_OVERLAY to test changed sources; otherwise it is empty. With -trimpath, `make dist`
	// can reuse the compiled packages.
	build := exec.Command("go", "build", "-trimpath", "-overlay", os.Getenv("UPKEEP_TEST_OVERLAY"), "-o", built, "./cmd/upkeep", "./cmd/upkeepctl")
	build.Dir, build.Env = proc.Root(t), append(os.Environ(), "GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0")
	proc.Run(t, build)
	p := &programs{
		t: t, upkeep: []string{wine, built + "upkeep.exe"}, upkeepctl: []string{wine, built + "upkeepctl.exe"},
		environ: []string{
			"WINEPREFIX=" + filepath.Join(bin, "wine"), "WINEDEBUG=-all", "DISPLAY=",
			"WINEDLLOVERRIDES=winemenubuilder.exe=d", // would write into the user's home directory
		},
		path: func(path string) string { return "Z:" + strings.ReplaceAll(path, "/", `\`) },
		dir:  t.TempDir(), killsPaused: true,
	}
	if out, err := p.command([]string{wine, "wineboot"}, "--init").CombinedOutput(); err != nil {
		t.Skipf("Wine does not start: %v\n%s", err, out)
	}
	p.addRandom(filepath.Join(bin, "wine", "drive_c", "windows", "system32"))
	return p
}

// addRandom adds bcryptprimitives.dll to old versions of Wine, which lack this library. Every Go program for Windows
// calls the function ProcessPrng of the library for random numbers. The added library forwards these calls to an older
// function that does the same.
func (p *programs) addRandom(system string) {
	path := filepath.Join(system, "bcryptprimitives.dll")
	if _, err := os.Stat(path); err == nil {
		return
	}
	if err := os.WriteFile(path, forwarding("bcryptprimitives.dll", "ProcessPrng", "advapi32.SystemFunction036"), 0o600); err != nil {
		p.t.Fatal(err)
	}
}
