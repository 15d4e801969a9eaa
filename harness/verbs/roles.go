package verbs

import (
	"slices"
	"sync"
)

// In a command, these values stand for the member that has a role. [Roles.Resolve] replaces them with numbers.
const (
	Leader   = -1
	Follower = -2
)

var roleNames = map[int]string{Leader: "leader", Follower: "follower"}

// undoing lists the verbs that apply to a member that is away. Such a member has no role.
var undoing = []string{"start", "resume", "join", "wipe"}

// NamesRole reports whether the command names a member by its role.
func (c Command) NamesRole() bool { return c.Member < 0 || c.To < 0 }

// Roles finds the members that commands name by their roles. Its zero value is ready for use, by any goroutine.
type Roles struct {
	mu   sync.Mutex
	last map[int]int // the member that each role stood for most recently
}

// Resolve returns the command with numbers in place of roles. If it needs the current roles, it calls members, which should wait for a leader.
//
// For a verb that brings a member back, a role stands for the same member as in the last command that named this role. So "start leader"
// undoes "kill leader".
func (r *Roles) Resolve(c Command, members func() ([]MemberStatus, error)) (Command, error) {
	if !c.NamesRole() {
		return c, nil
	}
	if slices.Contains(undoing, c.Verb) {
		return r.recall(c)
	}
	all, err := members()
	if err != nil {
		return c, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = map[int]int{}
	}
	for _, number := range []*int{&c.Member, &c.To} {
		role := *number
		if role >= 0 {
			continue
		}
		at := slices.IndexFunc(all, func(m MemberStatus) bool {
			return m.Role == roleNames[role] && !m.Cut && (role == Leader || m.Number != c.Member && m.Number != c.To)
		})
		if at < 0 {
			return c, Conflict("%s: there is no %s that is running and connected; name a member by its number", c.Verb, roleNames[role])
		}
		*number, r.last[role] = all[at].Number, all[at].Number
	}
	return c, nil
}

func (r *Roles) recall(c Command) (Command, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	number, known := r.last[c.Member]
	if !known {
		return c, Conflict("%s: no earlier command has named the %s; name the member by its number", c.Verb, roleNames[c.Member])
	}
	c.Member = number
	return c, nil
}

// Forget forgets the members that earlier commands have named.
func (r *Roles) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.last)
}
