package rpc

import (
	"errors"

	"github.com/upkeep-kv/upkeep/server/state/apierror"
)

// Errors of the services, and of implementations of Deps if no other package defines a suitable one.
var (
	ErrEmptyKey                = apierror.ErrEmptyKey
	ErrTooManyOps              = apierror.ErrTooManyOps
	ErrDuplicateKey            = apierror.ErrDuplicateKey
	ErrInvalidSortOption       = apierror.ErrInvalidSortOption
	ErrInvalidClientAPIVersion = apierror.ErrInvalidClientAPIVersion
	ErrLearner                 = apierror.ErrLearner
	ErrDowngradeFormat         = apierror.ErrDowngradeFormat
	ErrDowngradeTarget         = apierror.ErrDowngradeTarget
	ErrDowngradeNoVersion      = apierror.ErrDowngradeNoVersion
	ErrDowngradeInProgress     = apierror.ErrDowngradeInProgress
	ErrStreamSort              = apierror.ErrStreamSort
	ErrStreamRevisionFilter    = apierror.ErrStreamRevisionFilter

	// Errors of locks and elections. The table of package apierror does not contain them, so clients get exactly
	// these texts, with the code Unknown.
	ErrLockExpired   = errors.New("mutex: session is expired")
	ErrNotElected    = errors.New("election: not leader")
	ErrNoneElected   = errors.New("election: no leader")
	ErrObserveClosed = errors.New("election: observe closed early")
	ErrNoLeaderKey   = errors.New(`"leader" field must be provided`)
)

const textPrefix = apierror.TextPrefix

// Status converts err to the gRPC status that clients get. An error that already is a status is returned unchanged.
func Status(err error) error { return apierror.Status(err) }
