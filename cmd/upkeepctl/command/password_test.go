package command

import (
	"bytes"
	"strings"
	"testing"

	"github.com/creack/pty"
)

func TestAskPassword(t *testing.T) {
	for input, want := range map[string]string{
		"secret\n": "secret", "secret": "secret", "": "", "\n": "", "pass word\r\n": "pass word",
		"\ufeffsecret\r\n": "secret", "\xff\xfes\x00\xfc\x00\n\x00": "sü",
	} {
		var out bytes.Buffer
		s := &streams{in: strings.NewReader(input), out: &out}
		if got, err := s.secret("Password: "); got != want || err != nil || out.String() != "Password: \n" {
			t.Errorf("%q: got %q, %v, printed %q", input, got, err, out.String())
		}
	}
}

// TestEmptyNewPassword checks that an empty standard input creates a user with an empty password, as in etcdctl, but
// with a warning.
func TestEmptyNewPassword(t *testing.T) {
	for input, warned := range map[string]bool{"": true, "secret\n": false} {
		var errOut bytes.Buffer
		s := &streams{in: strings.NewReader(input), rawErr: &errOut}
		if got, err := s.newPassword("ann", false); got != strings.TrimSpace(input) || err != nil || strings.Contains(errOut.String(), "the new password is empty") != warned {
			t.Errorf("%q: got %q, %v, stderr %q", input, got, err, &errOut)
		}
	}
}

func TestNewPasswordInAWrongEncoding(t *testing.T) {
	for _, input := range []string{"p\x00w\x00\n\x00", "\xff\xfep\x00w"} {
		s := &streams{in: strings.NewReader(input)}
		if got, err := s.newPassword("ann", false); err == nil || !strings.Contains(err.Error(), "UTF-16") {
			t.Errorf("%q: got %q, %v", input, got, err)
		}
	}
}

func TestAskPasswordOnTerminal(t *testing.T) {
	terminal, tty, err := pty.Open()
	if err != nil {
		t.Skipf("no pseudo terminal: %v", err)
	}
	defer terminal.Close()
	defer tty.Close()
	// The password is typed in advance: the terminal buffers the line until it is read.
	if _, err := terminal.WriteString("secret\n"); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	s := &streams{in: tty, out: &out}
	if got, err := s.secret("Password: "); got != "secret" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if strings.Contains(out.String(), "secret") {
		t.Errorf("the password is visible: %q", out.String())
	}
}
