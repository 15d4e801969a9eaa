// Package backups tests backups of whole clusters. In virtual time, clusters take backups for hours, and the tests
// restore the state of these clusters at many moments in between. tests/e2e/interop/buckets has the tests with S3.
package backups
