package scenario

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

var (
	variable       = regexp.MustCompile(`\$\w+`)
	sizeVariable   = regexp.MustCompile(`^(\d+)(B|KB)$`)
	memberVariable = regexp.MustCompile(`^(url|peer|id)([1-9])$`)
)

// shortestID is the length from which a value is taken for an ID. A shorter one could be part of any output by chance.
const shortestID = 8

// expand replaces the variables in the words of a line, for its repetition i.
func (s *Session) expand(words []string, i int) (expanded []string, err error) {
	for _, word := range words {
		expanded = append(expanded, variable.ReplaceAllStringFunc(word, func(name string) string {
			if name == "$i" {
				return strconv.Itoa(i)
			}
			value := s.valueOf(name[1:])
			if value == "" {
				err = invalid("%s has no value", name)
			}
			return value
		}))
	}
	return expanded, err
}

// valueOf returns the value of a variable, or "" if it has none.
func (s *Session) valueOf(name string) string {
	if name == "tmp" {
		return s.dir
	}
	if size := sizeVariable.FindStringSubmatch(name); size != nil {
		bytes, _ := strconv.Atoi(size[1]) // the pattern admits only digits
		if size[2] == "KB" {
			bytes <<= 10
		}
		return strings.Repeat("v", bytes)
	}
	if member := memberVariable.FindStringSubmatch(name); member != nil {
		number, _ := strconv.Atoi(member[2])
		switch member[1] {
		case "url":
			return s.clientURL(number)
		case "peer":
			return s.peerURL(number)
		}
		s.learnIDs()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.variables[name]
}

func (s *Session) clientURL(number int) string {
	if address := s.Endpoint(number); address != "" {
		return "http://" + address
	}
	return ""
}

// peerURL also returns a URL for a member that was never started. Nothing listens there.
func (s *Session) peerURL(number int) string {
	for _, m := range s.cluster.List() {
		if m.Number == number {
			return m.PeerURL
		}
	}
	return s.cluster.Plan().Spec(number).PeerURL()
}

// store sets a variable, unless its name is empty.
func (s *Session) store(name, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if name != "" {
		s.mu.variables[name] = value
	}
}

// learnIDs asks m1 for the IDs of the members. Those of removed members stay known, because alarms may contain them.
func (s *Session) learnIDs() {
	var list pb.MemberListResponse
	// After an error, the variables are missing, which makes the line fail.
	_ = s.client(s.ctx, 1).Call("Cluster/MemberList", &pb.MemberListRequest{}, &list)
	for number := 1; number <= localcluster.MaxMembers; number++ {
		for _, m := range list.Members {
			if slices.Contains(m.PeerURLs, s.peerURL(number)) {
				s.store(fmt.Sprint("id", number), strconv.FormatUint(m.ID, 16))
			}
		}
	}
}

// contract replaces the values of variables in an output with their names, because they differ from run to run.
func (s *Session) contract(output string) string {
	pairs := []string{s.dir, "$tmp"}
	for _, number := range s.Members() {
		pairs = append(pairs, s.clientURL(number), fmt.Sprint("$url", number))
		pairs = append(pairs, s.peerURL(number), fmt.Sprint("$peer", number))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, value := range s.mu.variables {
		if len(value) < shortestID {
			continue
		}
		pairs = append(pairs, value, "$"+name)
		if id, err := strconv.ParseUint(value, 16, 64); err == nil && memberVariable.MatchString(name) {
			pairs = append(pairs, strconv.FormatUint(id, 10), "$"+name) // alarms have decimal IDs
		}
	}
	return strings.NewReplacer(pairs...).Replace(output)
}
