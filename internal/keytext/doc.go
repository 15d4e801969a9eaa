// Package keytext reads and writes key-value pairs as one flat map in YAML or JSON:
//
//	app/bin: !!binary /wA=
//	app/motd: |
//	  two
//	  lines
//	app/port: "007"
//
// A key or a value is the text that is written there, so on, 1.10 and 007 have no types. Whatever has no single meaning
// as bytes is refused with its line: nesting, null, anchors, other tags, and keys that are empty or occur twice.
// Nesting cannot stand for paths, because the keys a and a/b can both exist.
//
// [Read] returns exactly the bytes that a [Writer] has got. A writer quotes all text that other readers of YAML would
// take for another type.
package keytext
