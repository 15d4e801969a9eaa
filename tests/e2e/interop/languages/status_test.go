package languages

import (
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// TestStatusFields checks that each package has every field of the status. The suites give all fields a value other
// than zero, and print the status in the usual form of their language.
func TestStatusFields(t *testing.T) {
	if testing.Short() {
		t.Skip("starts four test runners")
	}
	t.Parallel()
	var fields []string
	for _, kind := range []reflect.Type{reflect.TypeFor[verbs.Status](), reflect.TypeFor[verbs.MemberStatus]()} {
		for field := range kind.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			fields = append(fields, name)
			if !regexp.MustCompile(`\n  ` + name + `\??: `).MatchString(readFile(t, packages+"node/index.d.ts")) {
				t.Errorf("the types for Node lack %s", name)
			}
		}
	}
	plain := strings.NewReplacer("_", "", `"`, "", "=", ":").Replace
	isSet := func(match []string) bool { return !slices.Contains([]string{"", "0", "0.0", "false"}, match[1]) }
	for language, suiteIn := range suites {
		t.Run(language, func(t *testing.T) {
			s := suiteIn(t, "testdata/status/"+language)
			s.environ = append(s.environ, "PYTEST_ADDOPTS=-s")
			out, err := s.cmd(t).CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			for _, name := range fields {
				values := regexp.MustCompile(`(?i)\b` + plain(name) + `:\[?([^ ,\]}]*)`)
				if !slices.ContainsFunc(values.FindAllStringSubmatch(plain(string(out)), -1), isSet) {
					t.Errorf("%s has no value in\n%s", name, out)
				}
			}
		})
	}
}
