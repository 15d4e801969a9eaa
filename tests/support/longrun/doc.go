// Package longrun divides the time of a long run among those tests that can run for any length of time. It also reads
// the seed for their random choices. `make test-full` is such a run, and [Only] leaves a test to it.
//
//	func TestSoak(t *testing.T) {
//		end := time.Now().Add(longrun.Length(t, 0)) // already over in `make test`
//		for round := 0; round < 10 || time.Now().Before(end); round++ { … }
//	}
//
// So a test does a fixed amount of work in `make test`, however busy the machine is, and only a long run looks at the clock.
//
// UPKEEP_TEST_SECONDS sets the total time. TestSoak gets 12 percent of it, so 120 s with UPKEEP_TEST_SECONDS=1000. The
// shares of all tests add up to 100 percent. One after the other, the tests would take 1000 s, plus the time to finish
// their last rounds. No test does less than in `make test ALL=1`.
package longrun
