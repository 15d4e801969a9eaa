package command

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// helpColumns is the maximum line width of help texts.
const helpColumns = 80

// foldHelp folds the help texts of all commands to helpColumns, and writes them to out.
func foldHelp(root *cobra.Command, out io.Writer) {
	write := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		var wide bytes.Buffer
		cmd.SetOut(&wide)
		write(cmd, args)
		// A help template could add this line, too. But with text/template, the linker keeps all exported methods of the program.
		fmt.Fprintf(&wide, "\nUse \"%s options\" for a list of global command-line options (applies to all commands).\n", programName)
		cmd.SetOut(nil)                                 // otherwise, usage errors would also go to standard output
		_, _ = io.WriteString(out, fold(wide.String())) // fails only if the terminal was closed
	})
}

// described matches the line of a command or a flag: its name, a gap and its description.
var described = lazyregexp.New(`^( +\S.*?   *)\S`)

// fold breaks long lines at spaces. It moves the words that do not fit:
//
//   - in a paragraph, to the start of the next line;
//   - in a list, to a new line, aligned with the description;
//   - in a comment of an example, to a new line of the comment;
//   - anywhere else, to a new line with a deeper indentation.
func fold(text string) string {
	var b strings.Builder
	column := 0 // where the descriptions of the current list start; 0 outside of lists
	rest := ""  // words of a paragraph that did not fit, to be joined with the next line
	examples := false
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		switch {
		case rest != "" && line != "" && line[0] != ' ':
			line = rest + " " + line
		case rest != "":
			b.WriteString(rest + "\n")
		}
		rest = ""
		if strings.HasSuffix(line, ":") && line[0] != ' ' {
			examples = line == "Examples:"
		}
		column = descriptionAt(line, column)
		if utf8.RuneCountInString(line) <= helpColumns {
			b.WriteString(line + "\n")
			continue
		}
		indent := len(line) - len(strings.TrimLeft(line, " "))
		hang := 0
		if indent > 0 {
			hang = indent + 4
		}
		start := indent
		if column > 0 && column < helpColumns/2 {
			start, hang = column, column
		}
		next, end := strings.Repeat(" ", hang), ""
		switch { // long example commands get line continuations, so that they can be copied
		case examples && line[indent] == '#':
			next = line[:indent] + "# "
		case examples:
			end = " \\"
		}
		folded := foldWords(line[:start], strings.Split(line[start:], " "), next, end)
		if indent == 0 && start == 0 {
			last := strings.LastIndexByte(strings.TrimSuffix(folded, "\n"), '\n') + 1
			folded, rest = folded[:last], strings.TrimRight(folded[last:], " \n")
		}
		b.WriteString(folded)
	}
	if rest != "" {
		b.WriteString(rest + "\n")
	}
	return b.String()
}

// descriptionAt returns the column where the description on a line starts, or 0 if there is none. The longest name in a
// list is followed by only one space. Its description is recognized by its column, which is that of the description on
// the previous line.
func descriptionAt(line string, previousColumn int) int {
	if m := described.FindStringSubmatch(line); m != nil {
		return len(m[1])
	}
	if previousColumn > 0 && len(line) > previousColumn && line[previousColumn-1] == ' ' && line[previousColumn] != ' ' {
		return previousColumn
	}
	return 0
}

// foldWords folds words into lines. The first line starts with head, and the others with indent. Every line except the
// last ends with suffix.
func foldWords(head string, words []string, indent, suffix string) string {
	var b strings.Builder
	line, empty := head, true
	for _, word := range words {
		if !empty && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word)+len(suffix) > helpColumns {
			b.WriteString(line + suffix + "\n")
			line, empty = indent, true
		}
		if !empty {
			line += " "
		}
		line, empty = line+word, false
	}
	return b.String() + line + "\n"
}
