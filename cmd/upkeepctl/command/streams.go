package command

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"go.uber.org/zap"
	"golang.org/x/term"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/printable"
	"github.com/upkeep-kv/upkeep/internal/textfile"
)

// streams are the standard streams of the process.
type streams struct {
	in io.Reader
	// out and err are for messages. They escape control characters, because messages quote users' text.
	out, err io.Writer
	// rawOut and rawErr are the same streams without the escaping: for data, JSON, printers and other programs.
	rawOut, rawErr io.Writer
	lines          *bufio.Reader // buffered standard input; created by readLine
	host           *Host         // nil in a process of its own
	// standsInFor is "etcdctl" or "etcdutl" if the program runs under that name, and "" under its own.
	standsInFor string
}

func newStreams(in io.Reader, out, errOut io.Writer) streams {
	return streams{in: in, out: printable.Writer(out), err: messagesTo(errOut, nil), rawOut: out, rawErr: errOut}
}

// messagesTo returns a stream for errors and warnings, which adds the flags of a connection to their commands.
func messagesTo(out io.Writer, c cmdline.Connection) io.Writer {
	return c.Writer(printable.Writer(out))
}

// display returns a stream for output that adapts to a terminal. Under etcd's names, it hides the terminal: the output
// of those tools has one form, on which scripts rely even behind ssh -t.
func (s *streams) display(stream io.Writer) io.Writer {
	if s.standsInFor != "" {
		return struct{ io.Writer }{stream}
	}
	return stream
}

// errorTerminal returns the error stream if it is a terminal to which the output may adapt, and otherwise nil.
func (s *streams) errorTerminal() *os.File {
	if file, ok := s.display(s.rawErr).(*os.File); ok && term.IsTerminal(int(file.Fd())) {
		return file
	}
	return nil
}

// readLine reads a line of text from standard input. On Windows, the input may start with a byte order mark, or be
// encoded in UTF-16.
func (s *streams) readLine() (string, error) {
	if s.lines == nil {
		s.lines = bufio.NewReader(s.in)
		// Peek at one byte only, because an empty line that is typed in a terminal has no second byte. If reading
		// fails, ReadString returns the error.
		first, _ := s.lines.Peek(1)
		if len(first) > 0 && first[0] >= 0xef {
			s.lines = bufio.NewReader(transform.NewReader(s.lines, unicode.BOMOverride(transform.Nop)))
		}
	}
	return s.lines.ReadString('\n')
}

// secret reads a password from the terminal without displaying it. If standard input is not a terminal, or the prompt is
// empty, it reads a line.
func (s *streams) secret(prompt string) (string, error) {
	if prompt != "" {
		fmt.Fprint(s.out, prompt)
		defer fmt.Fprintln(s.out)
	}
	if s.host != nil && s.host.Secret != nil && prompt != "" {
		return s.host.Secret()
	}
	if file, ok := s.in.(*os.File); ok && prompt != "" && term.IsTerminal(int(file.Fd())) {
		password, err := term.ReadPassword(int(file.Fd()))
		return string(password), err
	}
	line, _ := s.readLine() // the end of the input counts as an empty line
	return strings.TrimSpace(line), nil
}

// newPassword reads a new password. In interactive mode it asks for the password twice, to detect typing errors.
func (s *streams) newPassword(user string, interactive bool) (string, error) {
	if !interactive {
		password, err := s.secret("")
		if err == nil && password == "" { // allowed, as in etcdctl, but often caused by a failed command before the pipe
			s.logger().Warn("the new password is empty, because standard input is empty", zap.String("user", user))
		}
		return password, cmp.Or(err, textfile.CheckPassword(password))
	}
	password, err := s.secret(fmt.Sprintf("Password of %s: ", user))
	if err != nil {
		return "", err
	}
	if password == "" {
		return "", fail(exitBadArgs, errors.New("empty password"))
	}
	again, err := s.secret(fmt.Sprintf("Type password of %s again for confirmation: ", user))
	if err == nil && again != password {
		err = fail(exitBadArgs, errors.New("given passwords are different"))
	}
	return password, cmp.Or(err, textfile.CheckPassword(password))
}

// standardOutput is the file name that means standard output.
const standardOutput = "-"

// isOutput reports whether path refers to this program's standard output, either as "-" or under a name such as
// /dev/stdout.
func (s *streams) isOutput(path string) bool {
	if path == standardOutput {
		return true
	}
	file, ok := s.rawOut.(*os.File)
	if !ok {
		return false
	}
	out, err := file.Stat()
	there, err2 := os.Stat(path)
	return err == nil && err2 == nil && os.SameFile(out, there)
}
