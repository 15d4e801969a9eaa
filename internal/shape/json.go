package shape

import "bytes"

// JSON checks a sequence of JSON messages while it arrives. The limits apply to each message. Invalid JSON is left to the decoder, which
// stops at the first mistake.
type JSON struct {
	Limits

	open              []byte // the opening brackets and braces that have not been closed yet
	elements          int
	inString, escaped bool
	due               bool // whether the next value is an element of a list
	inDigits          bool // whether the last character was a digit
	exponent          bool
}

// HasExponent reports whether a number in the text so far has an exponent, or the beginning of one.
func (j *JSON) HasExponent() bool { return j.exponent }

// Check continues with the next part of the text. It returns ErrDepth or ErrElements if the current message exceeds a limit.
func (j *JSON) Check(text []byte) error {
	for len(text) > 0 {
		b := text[0]
		if j.inString && !j.escaped && b != '"' {
			text = j.skipString(text)
			continue
		}
		text = text[1:]
		switch {
		case j.escaped:
			j.escaped = false
		case j.inString:
			j.inString = false
		case b > ' ':
			if j.add(b); j.elements > j.Elements {
				return ErrElements
			}
			if len(j.open) > 2*j.Depth { // each message may be in a list
				return ErrDepth
			}
		}
	}
	return nil
}

// skipString skips the characters of a string up to the next quote, and returns the rest of the text.
func (j *JSON) skipString(text []byte) []byte {
	end := bytes.IndexByte(text, '"')
	if end < 0 {
		end = len(text)
	}
	backslashes := end - len(bytes.TrimRight(text[:end], `\`))
	j.escaped = backslashes%2 == 1
	return text[end:]
}

// add handles a character that is neither a space nor within a string.
func (j *JSON) add(b byte) {
	if j.due && b != ']' {
		j.elements++
	}
	j.exponent = j.exponent || j.inDigits && (b == 'e' || b == 'E')
	j.inDigits = '0' <= b && b <= '9'
	depth := len(j.open)
	j.due = b == '[' || b == ',' && depth > 0 && j.open[depth-1] == '['
	switch {
	case b == '"':
		j.inString = true
	case b == '{' || b == '[':
		j.open = append(j.open, b)
	case (b == '}' || b == ']') && depth > 0:
		if j.open = j.open[:depth-1]; depth == 1 {
			j.elements = 0
		}
	}
}
