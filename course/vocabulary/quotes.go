package vocabulary

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/course/shell"
)

var (
	// bareJSON matches JSON from which the shell would remove the quotes, or whose braces it would expand.
	bareJSON = regexp.MustCompile(`^(\[[^\\']*"|\{[^\\']*[",])`)
	// bareBackslash matches a word such as C:\dir.
	bareBackslash = regexp.MustCompile(`^[^\\'"]*\\\w`)
	// gluedOperator matches the text after a word if the user may mean both as one word, as in a=1&b=2.
	gluedOperator = regexp.MustCompile(`^([<>]|[;&|]+[^\s;&|])\S*`)
	// plainSyntax and nextCommand match the cases of gluedOperator that are meant for the shell.
	plainSyntax = regexp.MustCompile(`^(&?> ?/dev/null|[;&]+(do|done|then|elif|else|fi|esac|[})])($|[\s;&|)]))`)
	nextCommand = regexp.MustCompile(`^(?:;|&&|\|\|)(\S+) `)
)

// CheckQuotes returns an error if the shell would silently change the key or the value of a put or a del in a script.
func CheckQuotes(sh *shell.Shell, script string) error {
	for _, command := range sh.Sources(script) {
		words := Operands(command.Words)
		if len(words) > 0 && strings.HasSuffix(shell.WithoutPath(words[0]), "ctl") {
			words = words[1:]
		}
		if len(words) < 2 || words[0] != "put" && words[0] != "del" {
			continue
		}
		if len(command.Unset) > 0 {
			return fmt.Errorf("$%s is not set, so nothing was changed. For a dollar sign, use single quotes;\n"+
				"for a variable that may be empty, write ${%[1]s}", command.Unset[0])
		}
		if value := strings.Join(words[2:], " "); words[0] == "put" && bareJSON.MatchString(value) {
			return fmt.Errorf("the shell would change this value, so nothing was stored. Use single quotes:\n"+
				"  put %s %s", words[1], shell.Join(value))
		}
		readsInput := words[0] == "put" && len(words) == 2
		for i, word := range command.Words {
			rest := lostRest(sh, word, command.After[i])
			if slices.Contains(words[1:], word) && (rest != "" && !readsInput || bareBackslash.MatchString(word)) {
				return fmt.Errorf("the shell would drop a part of this word, so nothing was changed. Put spaces\n"+
					"around an operator, or use single quotes:\n  %s", shell.Join(word+rest))
			}
		}
	}
	return nil
}

// lostRest returns the text that seems to belong to a word, but that the shell would take for an operator and its
// operand. after is the rest of the script.
func lostRest(sh *shell.Shell, word, after string) string {
	if strings.ContainsAny(word[len(word)-1:], `'")`) || plainSyntax.MatchString(after) {
		return ""
	}
	if next := nextCommand.FindStringSubmatch(after); next != nil {
		if name := shell.WithoutPath(next[1]); sh.Defines(name) || slices.Contains(sh.Names(), name) {
			return ""
		}
	}
	return gluedOperator.FindString(after)
}
