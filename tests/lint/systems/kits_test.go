//go:build lint

package systems

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/support/runners"
)

// checkKit runs a type checker in the directory of a package for tests.
func checkKit(t *testing.T, language string, command ...string) {
	t.Helper()
	checkTypes(t, filepath.Join(root, "packaging", "testing", language), command...)
}

func checkTypes(t *testing.T, dir string, command ...string) {
	t.Helper()
	// Go caches the result of this test until a file changes that the test itself has opened.
	if err := os.CopyFS(t.TempDir(), os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", cmd, err, out)
	}
}

func TestTypesOfPython(t *testing.T) {
	// Older versions of pytest have decorators without types.
	checkKit(t, "python", runners.Python(t, "pytest", "mypy"), "-m", "mypy", "--strict", "--allow-untyped-decorators", "--cache-dir="+os.DevNull, ".")
}

func TestTypesOfLibraryTests(t *testing.T) {
	checkTypes(t, filepath.Join(root, "tests", "libraries", "python"), runners.Python(t, "mypy"), "-m", "mypy",
		"--strict", "--ignore-missing-imports", "--no-site-packages", "--cache-dir="+os.DevNull, ".")
}

func TestTypesOfLibraryTestsInNode(t *testing.T) { checkNodePackage(t, "tests/libraries/node") }

func TestTypesOfFirefoxDriver(t *testing.T) { checkNodePackage(t, "tests/support/browser/firefox") }

// checkNodePackage works on a copy of a directory, because the types come with the packages.
func checkNodePackage(t *testing.T, path string) {
	t.Helper()
	typeScript(t) // skips the test without npm
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(root, path))); err != nil {
		t.Fatal(err)
	}
	checkTypes(t, dir, "sh", "-c", "npm ci --no-audit --no-fund --ignore-scripts --prefer-offline && npm run types")
}

// typeScript returns the command that checks types strictly, with further arguments.
func typeScript(t *testing.T, args ...string) []string {
	t.Helper()
	tsc := []string{"npx", "--yes", "--prefer-offline", "--ignore-scripts", "--package=typescript@5.9.3", "--", "tsc"}
	if out, err := exec.CommandContext(t.Context(), tsc[0], append(tsc[1:], "--version")...).CombinedOutput(); err != nil {
		t.Skipf("the compiler of TypeScript is not available: %v\n%s", err, out)
	}
	return append(append(tsc, "--noEmit", "--strict", "--skipDefaultLibCheck"), args...)
}

// TestTypesOfNode checks the declarations of the package. tests/e2e/install also compiles a program that uses them.
func TestTypesOfNode(t *testing.T) {
	checkKit(t, "node", typeScript(t, "--module", "nodenext", "index.d.ts")...)
}

// TestTypesOfScenes checks the modules of the scenes and the console that are marked with @ts-check.
func TestTypesOfScenes(t *testing.T) {
	page := filepath.Join(root, "server", "api", "console", "page")
	checkTypes(t, page, typeScript(t, "--allowJs", "--target", "es2023",
		"--module", "preserve", "scenes/main.js", "views/file.js", "home.js", "unloaded.js",
		"readable.js", "views/alarm.js", "views/backlog.js")...)
}

// TestTypesOfPlayground checks all modules of the playground's page, as its tsconfig.json says.
func TestTypesOfPlayground(t *testing.T) {
	checkTypes(t, filepath.Join(root, "cmd", "playground", "site"), typeScript(t)...)
}
