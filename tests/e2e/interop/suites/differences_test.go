//go:build suites

package suites

// differences lists the tests that fail because Upkeep differs from etcd on purpose, with the reason. A name has the form SUITE/TEST, and includes
// all subtests. A listed test that passes is an error, so that the list cannot hide a later regression.
var differences = map[string]string{
	"common/TestAuthority": "it searches the server's log for the headers that Go's HTTP/2 server prints with GODEBUG=http2debug=2",
}
