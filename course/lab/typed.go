package lab

import (
	"context"
	"errors"
	"slices"
)

// witness is a Cluster that can tell from its state what has been done to it.
type witness interface {
	// LastRevision returns the highest revision of the members, or 0 if none answers.
	LastRevision(ctx context.Context) int64
	// Effect looks for the effect of a command. A change of a key counts only if it was made after the revision since.
	Effect(ctx context.Context, words []string, since int64) Evidence
	// IsIntact reports whether all members are connected, and have a leader.
	IsIntact(ctx context.Context) bool
}

// Evidence is what a cluster shows of a command.
type Evidence struct {
	// Done is set if the command has nothing left to do.
	Done bool
	// Revision is that of its change of a key, or 0.
	Revision int64
	// Exceeded is set if somebody has done more than the command would, such as a compaction at a later revision.
	Exceeded bool
}

// authorship separates the changes that a lab asks for from the other changes of the learner.
type authorship struct {
	opened bool
	// last is the revision of the latest change that belongs to the lab.
	last int64
	// extra contains the revisions that the learner has created, and that no command of the lab has claimed so far.
	extra map[int64]bool
	// others is set once the learner has run a command of their own that is not a read, and that extra does not cover.
	others bool
}

func (a *authorship) strayed() bool { return a.others || len(a.extra) > 0 }

// mostExtra limits the revisions that one command adds to the authorship. A restore can skip billions of them.
const mostExtra = 1000

// errNotDone means that the learner has not run the next command of the lab yet.
var errNotDone = errors.New("the command has not been run")

// doneByLearner replaces the output of a command that the learner has run.
const doneByLearner = "(you have done this)\n"

// Typed calls run, which executes a line that the learner has typed, and returns its error. The lab continues if the
// line is its next command in any usual spelling, or if the line has had the effect of this command.
func (s *Session) Typed(ctx context.Context, line string, run func() error) error {
	if s.lab.Mission() || s.State().Finished {
		return run()
	}
	s.Notice(ctx)
	before := s.revision(ctx)
	err := run() // without the turn, because a watch may run for as long as the lab
	typed := attempt{
		commands: Commands(s.Expand(line)), endpoint: s.cluster.Variable("url1"),
		failed: err != nil, interrupted: ctx.Err() != nil,
	}
	ctx = context.WithoutCancel(ctx) // Ctrl-C is the usual end of a watch
	after := s.revision(ctx)
	own := effectsOf(line)
	if len(own) > 0 && after == before && !typed.interrupted && s.wasRefused(ctx, line, err) {
		own = nil
	}
	// Other clients and expiring leases also create revisions.
	blamed := before > 0 && slices.ContainsFunc(own, func(e effect) bool { return e >= writesKeys })
	s.change(func() {
		first := max(before, s.mu.authorship.last) + 1
		for r := first; blamed && r <= after && r < first+mostExtra; r++ {
			s.mu.authorship.extra[r] = true
		}
	})
	asked := 0 // the commands of the lab, other than reads, that the line has completed
	s.follow(ctx, func(index int, a Action, line string) bool {
		s.mu.Lock()
		parts := s.mu.steps[index].parts
		s.mu.Unlock()
		wanted := Commands(line)[parts:]
		n := typed.take(wanted, a.Fails)
		isUnexpected := n < len(wanted) && !typed.interrupted && typed.begins(wanted[n])
		s.change(func() { s.mu.steps[index].parts += n })
		shown := s.hasEffect(ctx, a, line)
		// Side effects belong to the lab, too: the start of a member may commit a put that has timed out.
		if n > 0 && (!shown || len(typed.commands) == 0) {
			s.claim(before, after)
		}
		if shown {
			n = len(wanted)
		} else if isUnexpected {
			s.blameOwnCommands(index)
		}
		for _, command := range wanted[:n] {
			asked += len(effectsOf(command))
		}
		return n == len(wanted)
	})
	// The lab may still ask for changes of keys, and then claims their revisions.
	isInLedger := blamed && after > before && !slices.ContainsFunc(own, func(e effect) bool { return e != writesKeys })
	if len(own) > asked && len(typed.commands) > 0 && !isInLedger {
		s.change(func() { s.mu.authorship.others = true })
	}
	return err
}

// Notice completes the next commands of the lab whose effects the cluster already shows. The learner may have run them
// ahead of the lab, or with another client.
func (s *Session) Notice(ctx context.Context) {
	if !s.lab.Mission() {
		s.follow(ctx, func(_ int, a Action, line string) bool { return s.hasEffect(ctx, a, line) })
	}
}

// follow completes the next commands without running them, for as long as isDone accepts them.
func (s *Session) follow(ctx context.Context, isDone func(index int, a Action, line string) bool) {
	for more := true; more; {
		index, done, err := s.begin(ctx)
		if err != nil {
			return
		}
		if more = !done && slices.Contains([]Kind{Do, See}, s.lab.Steps[index].Kind); more {
			_, err = s.nextCommand(ctx, index, func(a Action, line string) error {
				if !isDone(index, a, line) {
					return errNotDone
				}
				s.print(index, "$ "+line+"\n"+doneByLearner)
				return nil
			})
			more = err == nil // if a note cannot be measured, Run reports the reason
		}
		s.end()
	}
}

// hasEffect reports whether the cluster shows the effect of a command of the lab, and claims the change.
func (s *Session) hasEffect(ctx context.Context, a Action, line string) bool {
	w, ok := s.cluster.(witness)
	words, err := Words(line)
	if !ok || err != nil || len(words) == 0 || a.Fails || len(Commands(line)) > 1 {
		return false
	}
	s.mu.Lock()
	since := s.mu.authorship.last
	s.mu.Unlock()
	seen := w.Effect(ctx, words, since)
	if seen.Revision > 0 {
		s.claim(seen.Revision-1, seen.Revision)
	}
	if seen.Exceeded {
		s.change(func() { s.mu.authorship.others = true })
	}
	return seen.Done
}

type shownKey struct{}

// IsShown reports whether a call of [Cluster.Run] is for the learner to read. The output of other calls is evaluated.
func IsShown(ctx context.Context) bool { return ctx.Value(shownKey{}) != nil }

// runOwn runs a command of the lab, and claims its changes.
func (s *Session) runOwn(ctx context.Context, line string) (printed string, err error) {
	before := s.revision(ctx)
	printed, err = s.cluster.Run(context.WithValue(ctx, shownKey{}, true), line)
	s.claim(before, s.revision(ctx))
	return printed, err
}

// claim records that a command of the lab has taken the store from one revision to another.
func (s *Session) claim(before, after int64) {
	if before == after {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.authorship.last = after
	for r := range s.mu.authorship.extra {
		if 0 < before && before < r && r <= after {
			delete(s.mu.authorship.extra, r)
		}
	}
}

// openLedger claims the changes that have prepared the cluster. The caller holds the turn.
func (s *Session) openLedger(ctx context.Context) {
	s.mu.Lock()
	opened := s.mu.authorship.opened
	s.mu.authorship.opened = true
	s.mu.Unlock()
	if !opened {
		s.claim(0, s.revision(ctx))
	}
}

// revision returns the revision of the store. It returns 0 if that is unknown, and in missions, which need no authorship.
func (s *Session) revision(ctx context.Context) int64 {
	if w, ok := s.cluster.(witness); ok && !s.lab.Mission() {
		return w.LastRevision(ctx)
	}
	return 0
}
