package lab

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// hint reveals the next hint of a mission, and returns it.
func (s *Session) hint() (text string) {
	if !s.lab.Mission() {
		return "Only missions have hints.\n"
	}
	hints := s.lab.Steps[0].Hints
	text = "There are no more hints. `member solve` repairs the cluster, and explains how.\n"
	s.change(func() {
		if s.mu.hints < len(hints) {
			s.mu.hints++
			text = helptext.Paragraph(fmt.Sprintf("Hint %d of %d: %s", s.mu.hints, len(hints), hints[s.mu.hints-1]))
		}
	})
	return text
}

// code describes the entry of Files with the given number, and includes its source if that is available.
func (s *Session) code(number string) (string, error) {
	if len(s.lab.Files) == 0 {
		return "", errors.New("code shows the functions that a lab names; open a lab first")
	}
	n, err := strconv.Atoi(strings.TrimSpace(number))
	if err != nil || n < 1 || n > len(s.lab.Files) {
		return "", fmt.Errorf("code needs a number from 1 to %d", len(s.lab.Files))
	}
	f := s.lab.Files[n-1]
	text := fmt.Sprintf("%s %s\n%s\n", f.Func, f.Does, f.URL())
	if s.Source != nil {
		text += s.Source(f)
	}
	return strings.TrimSpace(text) + "\n", nil
}
