package local

import "io"

const (
	ctrlC = 3
	// typeAheadBytes is how much the user can type or paste while a command runs.
	typeAheadBytes = 1 << 20
)

// keyboard has the keys that the editor has not read yet.
//
// The terminal stays in raw mode while a command runs, so Ctrl-C is a key. As a signal, it would also end the program
// that has started this one, such as make.
type keyboard chan byte

func newKeyboard() keyboard { return make(keyboard, typeAheadBytes) }

// listen reads the terminal until it is closed, or until Ctrl-C finds no command to end. Then it calls quit.
func (k keyboard) listen(terminal io.Reader, endCommand func() bool, quit func()) {
	defer quit()
	defer close(k)
	for typed := make([]byte, 256); ; {
		n, err := terminal.Read(typed)
		for _, key := range typed[:n] {
			if key != ctrlC {
				k.press(key)
				continue
			}
			if k.discard(); !endCommand() {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// press drops the key if too many are waiting. Blocking would hide the next Ctrl-C.
func (k keyboard) press(key byte) {
	select {
	case k <- key:
	default:
	}
}

// discard drops the keys that were typed ahead, as a terminal does at Ctrl-C.
func (k keyboard) discard() {
	for {
		select {
		case <-k:
		default:
			return
		}
	}
}

// Read returns one key.
func (k keyboard) Read(p []byte) (int, error) {
	key, open := <-k
	if !open {
		return 0, io.EOF
	}
	return copy(p, []byte{key}), nil
}
