package scenario

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/verbs"
)

// Command executes a command of `upkeep local`, and returns its answer.
func (s *Session) Command(line string) (string, error) { return s.command(s.ctx, split(line)) }

func (s *Session) command(ctx context.Context, words []string) (string, error) {
	var flags []string
	isFlag := func(word string) bool { return strings.HasPrefix(word, "--") }
	if at := slices.IndexFunc(words, isFlag); at > 0 && (words[0] == "start" || words[0] == "restart") {
		words, flags = words[:at], words[at:]
	}
	commands, err := verbs.ParseWords(words)
	if err != nil {
		return "", invalid("%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, Long)
	defer cancel()
	var answers []string
	for _, command := range commands {
		command.FromProgram = true
		if len(flags) > 0 {
			s.reconfigure(command.Member, flags)
		}
		answer, err := s.cluster.Do(ctx, command)
		if err != nil {
			return "", commandError(err)
		}
		if command.Verb == "client" {
			s.useEndpoints(strings.Split(answer, ","))
		}
		answers = append(answers, answer)
	}
	return strings.Join(answers, "\n"), nil
}

// reconfigure gives a member further flags from its next start on.
func (s *Session) reconfigure(member int, flags []string) {
	var dir string
	var others []string
	for _, flag := range flags {
		if value, ok := strings.CutPrefix(flag, "--data-dir="); ok {
			dir = value
		} else {
			others = append(others, flag)
		}
	}
	s.cluster.Reconfigure(member, dir, others)
}

// commandError describes the error of a command with the status that a program would get over HTTP.
func commandError(err error) error {
	code := http.StatusInternalServerError
	if refused, ok := errors.AsType[*verbs.Error](err); ok {
		code = refused.Code
	}
	if code == http.StatusBadRequest || code == http.StatusNotImplemented {
		return invalid("%v", err)
	}
	return Refusal(http.StatusText(code) + ": " + err.Error())
}

func (s *Session) useEndpoints(endpoints []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.endpoints = endpoints
}

// Endpoint returns the address at which the clients of the script reach a member. After the command "client", they use
// the endpoints of that client.
func (s *Session) Endpoint(member int) string {
	s.mu.Lock()
	endpoints := s.mu.endpoints
	s.mu.Unlock()
	if member <= len(endpoints) {
		return endpoints[member-1]
	}
	return s.PublicEndpoint(member)
}

// PublicEndpoint returns the address that a member advertises, or "" if there is no such member. For a process, this is
// its own port, without a relay.
func (s *Session) PublicEndpoint(member int) string {
	for _, m := range s.cluster.List() {
		if m.Number == member {
			return strings.TrimPrefix(m.ClientURL, "http://")
		}
	}
	return ""
}

// Members returns the numbers of the members.
func (s *Session) Members() (numbers []int) {
	for _, m := range s.cluster.List() {
		numbers = append(numbers, m.Number)
	}
	return numbers
}
