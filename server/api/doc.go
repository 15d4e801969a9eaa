// Package api has no code.
//
// The packages below it face clients, peers and monitoring. A request enters at endpoints, and continues in rpc.
package api
