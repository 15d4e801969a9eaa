package local

import "github.com/upkeep-kv/upkeep/server/logtext"

// palette colors text, unless colors are turned off.
type palette struct{ on bool }

const styleBold = logtext.Bold

// memberStyles are colors that are readable on both dark and light backgrounds.
var memberStyles = [...]string{"36", "35", "32", "34", "33", "96", "95", "92", "94"}

func (p palette) paint(style, text string) string {
	return logtext.Paint(p.on, style, text)
}

// member returns the colored prefix of a member's output lines.
func (p palette) member(number int, name string) string {
	return p.paint(memberStyles[(number-1)%len(memberStyles)], name+" │")
}
