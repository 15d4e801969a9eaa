package localcluster

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/internal/logtext"
)

// virtualLogger returns the logger of all members. It writes lines as `upkeep local` shows them, with the name of the
// member first.
func virtualLogger(out io.Writer, p Palette) *zap.Logger {
	encoder := zapcore.NewJSONEncoder(zapcore.EncoderConfig{
		LevelKey: "level", TimeKey: "ts", NameKey: "logger", MessageKey: "msg", EncodeLevel: zapcore.LowercaseLevelEncoder,
		EncodeTime: zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000000Z0700"), EncodeDuration: zapcore.StringDurationEncoder,
	})
	return zap.New(zapcore.NewCore(encoder, zapcore.AddSync(memberLines{out, p}), zap.InfoLevel))
}

// memberLines shortens log lines.
type memberLines struct {
	out     io.Writer
	palette Palette
}

func (m memberLines) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if strings.Contains(text, `"msg":"distributed tracing enabled"`) {
		// Omit this line, because it would confuse the user. Package engine has enabled tracing for its own purposes.
		return len(line), nil
	}
	prefix := ""
	if _, after, ok := strings.Cut(text, `"logger":"m`); ok {
		if number, err := strconv.Atoi(after[:len(after)-len(strings.TrimLeft(after, "0123456789"))]); err == nil {
			name := nameOf(number)
			prefix, text = m.palette.Member(number)+" ", strings.Replace(text, `"logger":"`+name+`",`, "", 1)
		}
	}
	_, err := fmt.Fprintf(m.out, "%s%s\n", prefix, logtext.Short(m.palette.On, text))
	return len(line), err
}
