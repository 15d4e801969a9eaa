// Package rule parses conditions on the figures of a member, such as the condition for a defragmentation:
//
//	r, err := rule.Parse("free > 100MiB && fragmented > 45%")
//	r.Matches(rule.Figures{File: 1 << 30, InUse: 400 << 20})   // true: 624 MiB are free, 61 % of the file
//
// The grammar, starting with the operators that bind least tightly:
//
//	rule       = and { "||" and }
//	and        = not { "&&" not }
//	not        = "!" not | "(" rule ")" | "true" | "false" | comparison
//	comparison = figure operator ( amount | figure )
//	operator   = ">" | ">=" | "<" | "<=" | "==" | "!="
//	amount     = number unit                   such as 100MiB, 1.5GB, 45%
//	unit       = "B" | "KiB" | "MiB" | "GiB" | "TiB" | "KB" | "MB" | "GB" | "TB" | "%"
//
// A figure is either a size in bytes or a percentage; [Names] lists them. Figures
// and amounts can only be compared if they are of the same kind. Every amount except 0 needs a unit, because a number such as 100 would
// be ambiguous. Errors are of type [Error], which contains the column.
package rule
