package shape

// JSON checks a sequence of JSON messages while it arrives. The limits apply to each message. Invalid JSON is left to the decoder, which
// stops at the first mistake.
type JSON struct {
	Limits

	open              []byte // the opening brackets and braces that have not been closed yet
	elements          int
	inString, escaped bool
	due               bool // whether the next value is an element of a list
}

// Check continues with the next part of the text. It returns ErrDepth or ErrElements if the current message exceeds a limit.
func (j *JSON) Check(text []byte) error {
	for _, b := range text {
		switch {
		case j.escaped:
			j.escaped = false
		case j.inString:
			j.inString, j.escaped = b != '"', b == '\\'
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

// add handles a character that is neither a space nor within a string.
func (j *JSON) add(b byte) {
	if j.due && b != ']' {
		j.elements++
	}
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
