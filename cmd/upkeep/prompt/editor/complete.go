package editor

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/course/shell"
)

const (
	// completionTimeout limits the wait for the choices, some of which come from the cluster.
	completionTimeout = 3 * time.Second
	mostListed        = 60
)

// complete extends the last word of a line as far as all choices agree. If that adds nothing, it lists them.
func (e *Editor) complete(line string) string {
	ctx, cancel := context.WithTimeout(e.keys.ctx, completionTimeout)
	defer cancel()
	choices, begun := e.Complete(ctx, line), shell.LastWord(line)
	if len(choices) == 0 {
		return line
	}
	common := choices[0]
	for _, choice := range choices[1:] {
		for !strings.HasPrefix(choice, common) || !utf8.ValidString(common) || strings.HasSuffix(common, `\`) {
			common = common[:len(common)-1]
		}
	}
	if len(choices) == 1 && !strings.HasSuffix(common, "/") {
		common += " "
	}
	if len(common) <= len(begun) {
		fmt.Fprint(e, columns(choices, e.width()))
		return line
	}
	return strings.TrimSuffix(line, begun) + common
}

// columns formats words as a table.
func columns(words []string, width int) string {
	listed, cell := words[:min(len(words), mostListed)], 0
	for _, word := range listed {
		cell = max(cell, utf8.RuneCountInString(word)+2)
	}
	var table strings.Builder
	for i, word := range listed {
		if (i+1)%max(width/cell, 1) == 0 || i+1 == len(listed) {
			fmt.Fprintln(&table, word)
		} else {
			fmt.Fprintf(&table, "%-*s", cell, word)
		}
	}
	if len(listed) < len(words) {
		fmt.Fprintln(&table, "… and more")
	}
	return table.String()
}
