package rpc

import (
	"errors"

	"github.com/upkeep-kv/upkeep/server/state/contract"
)

// Errors of the services, and of implementations of Deps if no other package defines a suitable one.
var (
	ErrEmptyKey                = contract.ErrEmptyKey
	ErrTooManyOps              = contract.ErrTooManyOps
	ErrDuplicateKey            = contract.ErrDuplicateKey
	ErrInvalidSortOption       = contract.ErrInvalidSortOption
	ErrInvalidClientAPIVersion = contract.ErrInvalidClientAPIVersion
	ErrLearner                 = contract.ErrLearner
	ErrDowngradeFormat         = contract.ErrDowngradeFormat
	ErrDowngradeTarget         = contract.ErrDowngradeTarget
	ErrDowngradeNoVersion      = contract.ErrDowngradeNoVersion
	ErrDowngradeInProgress     = contract.ErrDowngradeInProgress
	ErrStreamSort              = contract.ErrStreamSort
	ErrStreamRevisionFilter    = contract.ErrStreamRevisionFilter

	// Errors of locks and elections. The table of package contract does not contain them, so clients get exactly these texts, with the
	// code Unknown.
	ErrLockExpired   = errors.New("mutex: session is expired")
	ErrNotElected    = errors.New("election: not leader")
	ErrNoneElected   = errors.New("election: no leader")
	ErrObserveClosed = errors.New("election: observe closed early")
	ErrNoLeaderKey   = errors.New(`"leader" field must be provided`)
)

const textPrefix = contract.TextPrefix

// Status converts err to the gRPC status that clients get. An error that already is a status is returned unchanged.
func Status(err error) error { return contract.Status(err) }
