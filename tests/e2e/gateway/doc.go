// Package gateway sends the same HTTP requests to real processes of Upkeep and etcd, and compares the status, the
// headers and the JSON of the answers. IDs and sizes are masked.
package gateway
