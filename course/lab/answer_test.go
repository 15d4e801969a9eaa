package lab

import (
	"errors"
	"strings"
	"testing"
)

const withAnswers = `# With answers
## Predict
Which version?
- 1
  right if Version of upkeepctl get k = 1
- more
  right if Version of upkeepctl get k > 1

answer: a
## Do
$ upkeepctl put k
## Answer
Which one?
- the first
  right if Version of upkeepctl get k = 1
- a later one
  right if Version of upkeepctl get k > 1
  else: No.

answer: a
why: So.
## Answer
And the next?
answer: 1
proof: Version of upkeepctl get k
else: No.
why: So.
`

// TestOneAnswer changes the cluster so that it contradicts every answer.
func TestOneAnswer(t *testing.T) {
	s, f := begin(t, withAnswers)
	f.puts = 5
	_, err := s.Answer(t.Context(), "more")
	if err = errors.Join(err, s.Run(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := s.State().Steps[1].Verdict; got != "You predicted: more. The result is: 1." {
		t.Errorf("the verdict is %q", got)
	}
	for _, c := range []struct {
		answer string
		right  bool
	}{{"a later one", false}, {"the first", true}, {"6", false}, {"1", true}} {
		if right, err := s.Answer(t.Context(), c.answer); err != nil || right != c.right {
			t.Errorf("%q is called right: %v, %v", c.answer, right, err)
		}
	}
}

// TestProof changes the cluster before one question after the other.
func TestProof(t *testing.T) {
	for spoiled := range 4 {
		s, f := begin(t, withAnswers)
		s.Prove = true
		_, err := s.Answer(t.Context(), "1")
		for step := 0; err == nil && !s.State().Finished; step++ {
			if step == spoiled {
				f.puts++
			}
			if step == 0 {
				err = s.Run(t.Context())
			} else {
				err = s.Skip(t.Context())
			}
		}
		if refuted := err != nil && strings.Contains(err.Error(), "but the cluster shows"); refuted != (spoiled < 3) {
			t.Errorf("after a change before question %d: %v", spoiled+1, err)
		}
	}
}

const withGoals = `# With goals
## Rescue
Help!
$ upkeepctl put k
goal: One put.
well if Version of upkeepctl get k = 1
lost if Version of upkeepctl get k > \
  1
goal: Three puts.
well if Version of upkeepctl get k = 3
else: Put more.
why: So.
`

func TestGoals(t *testing.T) {
	s, f := begin(t, withGoals)
	for puts, want := range []string{
		"[ ] One put.\n    The Version of `upkeepctl get k` is \"0\".\n[ ]",
		"[x] One put.\n[ ] Three puts.\n    Put more.\n",
		"[!] One put.", "again.\n[x] Three",
	} {
		f.puts = puts
		err := s.Run(t.Context())
		if list, _ := s.Command(t.Context(), "member goals"); !errors.Is(err, ErrSick) || !strings.Contains(list, want) {
			t.Errorf("after %d puts: %v\n%s", puts, err, list)
		}
	}
}
