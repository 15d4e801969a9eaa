package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"

	"go.uber.org/zap/zapcore"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/internal/routine"
	"github.com/upkeep-kv/upkeep/mvcc"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
)

// The checks in this file fail a run that reports damage on a member whose database no step has touched.

// suspects is the state of these checks.
type suspects struct {
	// harmed has the names of the members whose databases were damaged or removed since the last call of quiet.
	harmed sync.Map
	// verifying has the servers for which verifyMeanwhile is running.
	verifying sync.Map
}

func (s *suspects) harm(m *cluster.Member) { s.harmed.Store(m.Name, true) }

func (s *suspects) isHarmed(name string) bool {
	_, found := s.harmed.Load(name)
	return found
}

var (
	// A member reports its own damage with these lines.
	ownDamage = regexp.MustCompile(`^(found damage in the database|the database cannot be used)`)
	// These lines accuse no member in particular, which is wrong even if one is damaged.
	undecided = regexp.MustCompile(`^(found a difference between the members|members differ)`)
	// A start also takes the database of another member for other reasons than these, such as a lost log.
	damagedStart = regexp.MustCompile(`damaged|corrupt|checksum|\.seal`)
)

// checkAccusation checks a log line of a member.
func (r *run) checkAccusation(e zapcore.Entry, fields []zapcore.Field) {
	author, _, _ := strings.Cut(e.LoggerName, ".")
	if name, accuses := accused(author, e.Message, fields); accuses && !r.suspects.isHarmed(name) {
		r.t.Errorf("a false alarm of %s: %s: %v", author, e.Message, valuesOf(fields))
	} else if accuses && e.Message == "alarm raised" && r.decay != nil {
		r.t.Errorf("CORRUPT is raised for %s, although its checksums show the damage", name)
	}
}

// accused reports whether a log line is about damage, and returns the name of the damaged member if the line has one.
func accused(author, message string, fields []zapcore.Field) (name string, accuses bool) {
	text := func(key string) string { return fmt.Sprint(valuesOf(fields)[key]) }
	switch {
	case undecided.MatchString(message):
		return "", true
	case message == "alarm raised":
		return text("member-name"), text("alarm") == "CORRUPT"
	case strings.HasPrefix(message, "a member differs from the majority"):
		name, _, _ = strings.Cut(text("member"), " ")
		return name, true
	case message == "taking the database of another member":
		return author, damagedStart.MatchString(text("reason"))
	}
	for _, field := range fields {
		if err, _ := field.Interface.(error); errors.Is(err, backend.ErrCorrupt) || errors.Is(err, mvcc.ErrCorrupt) {
			return author, true
		}
	}
	return author, ownDamage.MatchString(message)
}

func valuesOf(fields []zapcore.Field) map[string]any {
	values := zapcore.NewMapObjectEncoder()
	for _, field := range fields {
		field.AddTo(values)
	}
	return values.Fields
}

func sealFile(m *cluster.Member) string { return m.DatabaseFile() + ".seal" }

// recordedDamage returns the seal of a member if it records damage, and otherwise nil.
func recordedDamage(m *cluster.Member) []byte {
	if seal, err := os.ReadFile(sealFile(m)); err == nil && bytes.Contains(seal, []byte(`"damage"`)) {
		return seal
	}
	return nil
}

// checkSeals finds the false alarms of members that were stopping, which appear in no log.
func (r *run) checkSeals() {
	for _, m := range r.c.Members() {
		if seal := recordedDamage(m); seal != nil && !r.suspects.isHarmed(m.Name) {
			r.t.Errorf("a false alarm in the seal of %s: %s", m.Name, seal)
		}
	}
}

// verifyMeanwhile lets a member check its whole database during the next step. By itself, it does so at most once a
// minute, and so would rarely meet a compaction or a state transfer.
func (r *run) verifyMeanwhile(m *cluster.Member) {
	s := m.Server()
	if _, running := r.suspects.verifying.LoadOrStore(s, true); running || s == nil {
		return
	}
	delay := r.upTo(r.pace.step + r.pace.patience)
	go func() { // ends with the server or the test
		defer r.suspects.verifying.Delete(s)
		if routine.Sleep(r.t.Context(), delay) == nil {
			_ = s.Replica().Backend.Verify(r.t.Context()) // the member logs any damage
		}
	}()
}

// mayCompare lets half of the swarms compare their members between the steps, and returns the options for this.
func (r *run) mayCompare() []cluster.Option {
	if r.rng.IntN(2) == 0 {
		return nil
	}
	r.swarm.kinds = append(r.swarm.kinds, stepKind{take: onOne(r.askForComparison)})
	return []cluster.Option{cluster.Upkeep(func(u *config.Upkeep) { u.Settle = 2 * r.pace.heartbeat })}
}

// askForComparison does not wait for the comparison, so the next faults may hit it.
func (r *run) askForComparison(m *cluster.Member) {
	if !m.Running() || r.paused[m] {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.pace.patience)
	defer cancel()
	_, err := m.UpkeepClient().Run(ctx, &upkeeppb.RunRequest{Kind: schedulepb.Kind_CHECK})
	r.note("ask %s for a comparison: %v", m.Name, err)
}
