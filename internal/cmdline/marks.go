package cmdline

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// mark follows the closing backquote of a command. It is a hair space, for two reasons: %q escapes it, so quoted text
// cannot forge it, and a program that does not know it shows a space. The schedule stores it, so it must not change.
const mark = "\u200a"

// MarksKey is the key in the metadata of a gRPC call with which a client asks for texts with marks.
const MarksKey = "upkeep-command-marks"

// Plain returns text without the marks of its commands.
func Plain(text string) string { return strings.ReplaceAll(text, "`"+mark, "`") }

// PlainMessage returns a copy of a message whose strings have no marks. Maps stay as they are.
func PlainMessage(m proto.Message) proto.Message {
	m = proto.Clone(m)
	removeMarks(m.ProtoReflect())
	return m
}

func removeMarks(m protoreflect.Message) {
	for field, value := range m.Range {
		switch {
		case field.IsList():
			for list, i := value.List(), 0; i < list.Len(); i++ {
				list.Set(i, plainValue(list.Get(i)))
			}
		case !field.IsMap():
			m.Set(field, plainValue(value))
		}
	}
}

func plainValue(value protoreflect.Value) protoreflect.Value {
	switch v := value.Interface().(type) {
	case string:
		return protoreflect.ValueOfString(Plain(v))
	case protoreflect.Message:
		removeMarks(v)
	}
	return value
}

// cut slices text around the first command, which it returns without its backquotes, or "" if there is none. Whether
// the command is to be trusted depends on the mark, with which after then begins.
func cut(text string) (before, command, after string) {
	pieces := strings.Split(text, "`")
	for i := 1; i < len(pieces)-1; i++ {
		if strings.HasPrefix(pieces[i], program) && !strings.Contains(pieces[i], "\n") {
			return strings.Join(pieces[:i], "`"), pieces[i], strings.Join(pieces[i+1:], "`")
		}
	}
	return text, "", ""
}

// Fields splits text into the parts between which a line may be folded. A command must stay on one line and keep its
// spaces to be pasted, so it is one part, together with the punctuation around it.
func Fields(text string) (fields []string) {
	var field strings.Builder
	end := func() {
		if field.Len() > 0 {
			fields = append(fields, field.String())
			field.Reset()
		}
	}
	for text != "" {
		before, command, after := cut(text)
		for _, b := range []byte(before) {
			if strings.IndexByte(" \t\n\f\r", b) >= 0 {
				end()
			} else {
				field.WriteByte(b)
			}
		}
		if command != "" {
			field.WriteString("`" + command + "`")
		}
		text = after
	}
	end()
	return fields
}
