package tidy

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// layer is a rule for imports. The packages of a layer may import each other, the layers that it stands on, and the
// layers below those.
type layer struct {
	name string
	on   []string
	// folders are separated by spaces. As for the go command, "mvcc/..." includes the folders below mvcc.
	folders string
}

// layers are the rules for the code of the product, from the bottom up. Tests may import anything.
//
// A package is in the layer with the longest folder that matches.
var layers = []layer{
	{"helpers", nil, "proto/... internal/... raftnode/identity mvcc/autocompact"},
	{"log", []string{"helpers"}, "raftnode/..."},
	{"database", []string{"helpers"}, "backend/..."},
	{"store", []string{"database"}, "mvcc/... quota/..."},
	{"snapshots", []string{"store", "log"}, "snapshot/..."},

	{"base", []string{"helpers"}, "server/config/... server/budget server/metrics server/tracing/..."},
	{"state", []string{"base", "store", "log"}, "server/state/..."},
	{"cluster", []string{"state", "snapshots"}, "server/cluster/..."},
	{"maintenance", []string{"cluster"}, "server/maintenance/..."},
	{"api", []string{"maintenance"}, "server server/api/..."},

	{"harness", []string{"api"}, "harness/..."},
	{"course", []string{"harness"}, "course/..."},
	{"programs", []string{"course"}, "cmd/... packaging/..."},
	{"tests", []string{"programs"}, "tests/..."},
}

// layerOf returns the name of the layer of a package, or "" if it has none.
func layerOf(dir string) string {
	name := ""
	longest := 0
	for _, l := range layers {
		for pattern := range strings.FieldsSeq(l.folders) {
			folder, withChildren := strings.CutSuffix(pattern, "/...")
			matches := dir == folder || withChildren && strings.HasPrefix(dir, folder+"/")
			if matches && len(folder) > longest {
				name = l.name
				longest = len(folder)
			}
		}
	}
	return name
}

// mayImport reports whether the layer upper is the layer lower, or stands on it.
func mayImport(upper, lower string) bool {
	if upper == lower {
		return true
	}
	i := slices.IndexFunc(layers, func(l layer) bool { return l.name == upper })
	return slices.ContainsFunc(layers[i].on, func(next string) bool { return mayImport(next, lower) })
}

// importGraph contains the packages of this module that each package imports.
type importGraph map[string][]string

// violations returns the chains of imports that break a rule, such as "mvcc → raftnode".
func (g importGraph) violations() (chains []string) {
	for _, dir := range slices.Sorted(maps.Keys(g)) {
		if own := layerOf(dir); own != "" {
			chains = append(chains, g.forbidden(own, []string{dir}, map[string]bool{})...)
		}
	}
	return chains
}

// forbidden extends a chain of imports through the packages without a layer, and returns the chains that end in a
// layer that the layer own must not import.
func (g importGraph) forbidden(own string, chain []string, seen map[string]bool) (chains []string) {
	for _, imported := range g[chain[len(chain)-1]] {
		if seen[imported] {
			continue
		}
		seen[imported] = true
		longer := append(slices.Clone(chain), imported)
		if other := layerOf(imported); other == "" {
			chains = append(chains, g.forbidden(own, longer, seen)...)
		} else if !mayImport(own, other) {
			chains = append(chains, strings.Join(longer, " → "))
		}
	}
	return chains
}

// productImports returns the imports of the product's code, without its tests.
func productImports(t *testing.T) importGraph {
	graph := importGraph{}
	for rel, file := range sources(t) {
		for _, spec := range file.Imports {
			imported, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module)
			if ours && isProduct(rel) {
				graph[path.Dir(rel)] = append(graph[path.Dir(rel)], imported)
			}
		}
	}
	return graph
}

func TestLayers(t *testing.T) {
	for _, chain := range productImports(t).violations() {
		t.Errorf("%s: this import goes against the layers, which are at the top of this test's file", chain)
	}
}

// A process initializes every package that it links, and scripts start upkeepctl for each line. The API and the metrics
// of a member would add a sixth to the time of a put.
func TestUpkeepctlLinksNoServer(t *testing.T) {
	graph := productImports(t)
	seen := map[string]bool{}
	var follow func(chain, dir string)
	follow = func(chain, dir string) {
		if layerOf(dir) == "api" || dir == "server/metrics" {
			t.Errorf("%s: this import slows down each start of upkeepctl", chain)
			return
		}
		for _, imported := range graph[dir] {
			if !seen[imported] {
				seen[imported] = true
				follow(chain+" → "+imported, imported)
			}
		}
	}
	follow("cmd/upkeepctl", "cmd/upkeepctl")
	if len(seen) == 0 {
		t.Error("found no imports of cmd/upkeepctl")
	}
}

func TestImportsAgainstTheLayersAreFound(t *testing.T) {
	graph := importGraph{
		"backend":            {"internal/new", "harness/fleet"},
		"harness/new":        {"server", "cmd/upkeep/local"},
		"mvcc":               {"backend/new", "raftnode"},
		"raftnode":           {"internal/vfs", "mvcc/index"},
		"server":             {"server/new"},
		"server/state/apply": {"server/new"},
		"server/new":         {"mvcc", "server/api/rpc"},
	}
	want := []string{
		"backend → harness/fleet",
		"harness/new → cmd/upkeep/local",
		"mvcc → raftnode",
		"raftnode → mvcc/index",
		"server/state/apply → server/new → server/api/rpc",
	}
	if got := graph.violations(); !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}
