// Package metrics checks that the metrics and the log of Upkeep mean what they mean in etcd. It plays the same
// scenarios on both programs, and compares the following after each one:
//
//   - the change of every series, on every member (values_test.go);
//   - the lines that the members have logged (logs_test.go).
//
// At the end, it compares the types, labels and buckets of the metrics (shapes_test.go). A table in docs/metrics.md
// must give the reason for each metric that differs.
//
// Nothing depends on the speed of the machine. Scenarios wait for metrics, because polling with calls would change
// these metrics. A comparison is repeated until it succeeds, because followers apply entries later. And requests are
// slow only where the thresholds are set to a nanosecond.
//
// To test another build, such as an earlier release:
//
//	go test ./tests/e2e/metrics -upkeep /path/to/upkeep -patience 2s
package metrics
