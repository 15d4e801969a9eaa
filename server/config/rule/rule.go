package rule

import (
	"fmt"
	"strings"
)

// Rule is a parsed condition. The zero value never matches.
type Rule struct {
	root node
}

// Matches reports whether the condition is true for f.
func (r Rule) Matches(f Figures) bool { return r.root != nil && r.root.holds(f) }

// String returns the rule in its normal form, which Parse accepts.
func (r Rule) String() string {
	if r.root == nil {
		return "false"
	}
	var b strings.Builder
	r.root.write(&b, 0)
	return b.String()
}

// Error is a syntax error in a rule.
type Error struct {
	Rule string
	// Column is the position of the error in bytes, starting from 1.
	Column  int
	Message string
}

func (e *Error) Error() string {
	return fmt.Sprintf("rule %q, column %d: %s", e.Rule, e.Column, e.Message)
}

// Pointed returns the rule and, on the next line, a caret below the column of the error, followed by the message.
func (e *Error) Pointed() string {
	return e.Rule + "\n" + strings.Repeat(" ", e.Column-1) + "^ " + e.Message
}

// node is a node of the syntax tree.
type node interface {
	holds(Figures) bool
	// write writes the node as text. It adds parentheses if the operator of the node binds less tightly than level.
	write(b *strings.Builder, level int)
}

// The precedence of the operators.
const (
	levelOr = iota + 1
	levelAnd
	levelNot
)

type constant bool

func (c constant) holds(Figures) bool              { return bool(c) }
func (c constant) write(b *strings.Builder, _ int) { fmt.Fprint(b, bool(c)) }

type not struct{ inner node }

func (n not) holds(f Figures) bool { return !n.inner.holds(f) }
func (n not) write(b *strings.Builder, _ int) {
	b.WriteByte('!')
	if _, simple := n.inner.(comparison); simple {
		b.WriteByte('(')
		n.inner.write(b, 0)
		b.WriteByte(')')
		return
	}
	n.inner.write(b, levelNot)
}

type and struct{ left, right node }

func (n and) holds(f Figures) bool { return n.left.holds(f) && n.right.holds(f) }
func (n and) write(b *strings.Builder, level int) {
	writeBoth(b, level, levelAnd, n.left, " && ", n.right)
}

type or struct{ left, right node }

func (n or) holds(f Figures) bool { return n.left.holds(f) || n.right.holds(f) }
func (n or) write(b *strings.Builder, level int) {
	writeBoth(b, level, levelOr, n.left, " || ", n.right)
}

func writeBoth(b *strings.Builder, outer, own int, left node, operator string, right node) {
	if outer > own {
		b.WriteByte('(')
		defer b.WriteByte(')')
	}
	left.write(b, own)
	b.WriteString(operator)
	right.write(b, own+1) // operators are left-associative, so a right operand of the same level needs parentheses
}

// comparison compares a figure with an amount or with another figure.
type comparison struct {
	left     figure
	operator string
	right    func(Figures) float64
	text     string // text of the right side
}

func (c comparison) holds(f Figures) bool {
	left, right := c.left.value(f), c.right(f)
	switch c.operator {
	case ">":
		return left > right
	case ">=":
		return left >= right
	case "<":
		return left < right
	case "<=":
		return left <= right
	case "==":
		return left == right
	}
	return left != right
}

func (c comparison) write(b *strings.Builder, _ int) {
	fmt.Fprintf(b, "%s %s %s", c.left.name, c.operator, c.text)
}
