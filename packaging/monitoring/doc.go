// Package monitoring contains alerts for Prometheus and a dashboard for Grafana, which are
// explained in docs/metrics.md. The tests check that members expose all metrics in use, and
// evaluate the alerts on the series in testdata/alerts. They also execute the table of that page,
// which says where a member shows that it is not well.
package monitoring
