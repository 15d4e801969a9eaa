// Package identity shows that a cluster knows its own members, in virtual time. Members lose their logs, are copied,
// restored or forced, and strangers take over their addresses. tests/e2e/recovery has such tests with processes.
package identity
