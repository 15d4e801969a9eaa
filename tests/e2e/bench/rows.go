package main

// Metrics. Their names contain the unit. higherIsBetter tells which of them should be high.
const (
	metricRate      = "requests/s"
	metricP50       = "p50 ms"
	metricP99       = "p99 ms"
	metricCPU       = "server CPU µs/request"
	metricFirstRead = "time to first read ms"
	metricResident  = "resident memory MiB"
	metricAnonymous = "of it not page cache MiB"
	metricTook      = "took s"
	metricFile      = "file before GiB"
	// p99 and longest are suffixes. The metrics with these suffixes begin with a kind of request, such as "put p99 ms".
	p99, longest  = " p99 ms", " longest ms"
	metricRefused = "refused and sent again"
	// metricDisk is the longest sync on the same disk while the servers have no work to do.
	metricDisk = "disk alone: longest sync ms"
)

func higherIsBetter(metric string) bool {
	return metric == metricRate || metric == metricEvents
}
