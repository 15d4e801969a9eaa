package localcluster

import "github.com/upkeep-kv/upkeep/internal/logtext"

// Palette colors text, unless colors are turned off.
type Palette struct{ On bool }

// memberStyles are colors that are readable on both dark and light backgrounds.
var memberStyles = [...]string{"36", "35", "32", "34", "33", "96", "95", "92", "94"}

// Bold returns the text in bold type.
func (p Palette) Bold(text string) string { return logtext.Paint(p.On, logtext.Bold, text) }

// Member returns the colored prefix of a member's output lines.
func (p Palette) Member(number int) string {
	return logtext.Paint(p.On, memberStyles[(number-1)%len(memberStyles)], nameOf(number)+" │")
}
