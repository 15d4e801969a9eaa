package apply

import "errors"

// Errors for commands that this package refuses. Other errors come from packages mvcc, lease and quota.
var (
	// ErrKeyNotFound is returned for a put that keeps the current value or lease, if the key does not exist.
	ErrKeyNotFound = errors.New("key not found")
	// ErrValueProvided is returned for a put that keeps the current value, but also contains a new one.
	ErrValueProvided = errors.New("value is provided")
	// ErrLeaseProvided is returned for a put that keeps the current lease, but also contains a new one.
	ErrLeaseProvided = errors.New("lease is provided")
	// ErrUnknownCommand is returned for a command that this version does not support.
	ErrUnknownCommand = errors.New("unknown method")
)
