package lease

import (
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// An expired lease has been delivered. Before its revocation is proposed, another lease takes its ID.
func TestDueLeaseEndsWhenItIsReplaced(t *testing.T) {
	for name, replace := range map[string]func(l *Lessor, d disk) error{
		"grant": func(l *Lessor, d disk) error {
			l.Remove(d, 7)
			_, err := l.Grant(d, 7, 60)
			return err
		},
		"reload": func(l *Lessor, _ disk) error { return l.Reload() },
	} {
		virtual.Test(t, func(t *testing.T) {
			d := disk{}
			l := openFake(t, d, Config{})
			defer l.Close()
			l.Promote(2, time.Second)
			if _, err := l.Grant(d, 7, 5); err != nil {
				t.Fatal(err)
			}
			due := <-l.Expired()
			before := due.Ended(0)
			if err := replace(l, d); err != nil || before || !due.Ended(0) {
				t.Errorf("ended before the %s: %v, after it: %v, error: %v", name, before, due.Ended(0), err)
			}
		})
	}
}
