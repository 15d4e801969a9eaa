package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestModulesShareDependencies checks that the modules that CI builds agree on the versions of the dependencies at the bottom of the import graph.
// If a module has another version of one of them, Go compiles everything above it again, including all of gRPC.
func TestModulesShareDependencies(t *testing.T) {
	want := basicDependencies(t, ".")
	if len(want) < 5 {
		t.Fatalf("found only %v in go.mod; does the pattern still match?", want)
	}
	for _, dir := range []string{
		"packaging/monitoring/promql", "server/api/grpcserver/conformance", "tests/e2e/interop/languages/services/go",
		"tests/e2e/interop/peer/v35", "tests/e2e/interop/peer/v36", "tests/e2e/interop/peer/v37", "tests/e2e/interop/s3",
	} {
		for path, version := range basicDependencies(t, dir) {
			if want[path] != "" && version != want[path] {
				t.Errorf("%s requires %s %s, and Upkeep %s; run `go get` with the newer version in the other module", dir, path, version, want[path])
			}
		}
	}
}

var basicDependency = regexp.MustCompile(`\s(golang\.org/x/(?:net|sys|text)|google\.golang\.org/(?:grpc|protobuf)) (v\S+)`)

// basicDependencies returns the version of each basic dependency of the module in dir, by its path.
func basicDependencies(t *testing.T, dir string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, dir, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for _, found := range basicDependency.FindAllStringSubmatch(string(text), -1) {
		versions[found[1]] = found[2]
	}
	return versions
}
