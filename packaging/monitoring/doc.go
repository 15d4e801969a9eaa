// Package monitoring tests the alerts for Prometheus and the dashboard for Grafana, which are explained in
// docs/metrics.md. The files are in ../kubernetes/upkeep/monitoring, because a chart can use only its own files, and
// some tools leave links out. This folder has links to them.
//
// The tests check that members expose all metrics in use, and evaluate the alerts on the series in testdata/alerts.
// They also execute the table of that page, which says where a member shows that it is not well.
package monitoring
