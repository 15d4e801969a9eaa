package maintenance

import (
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// Settling returns the time until the end of the pause after the last task. If the pause has ended, the result is 0 or negative.
func Settling(s *schedulepb.State, policy *schedulepb.Policy, now time.Time) time.Duration {
	for _, last := range slices.Backward(s.Outcomes) {
		if Parameter(last.Details, DetailForRoom) == "" {
			pause := time.Duration(policy.GetSettle())
			if gaveWay(last) {
				pause = max(pause, wayRest)
			}
			return pause - now.Sub(Passed(now, time.Unix(0, last.Ended)))
		}
	}
	return 0
}
