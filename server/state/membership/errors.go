package membership

import (
	"errors"

	"github.com/upkeep-kv/upkeep/internal/phrases"
)

// Errors for invalid membership changes. ErrTooManyLearners, ErrInvalidURLs, ErrLearnerNotReady, ErrNotEnoughStarted and
// ErrUnhealthy come from the member that proposes the change. All others depend only on replicated state.
var (
	ErrMemberNotFound = errors.New("member not found")
	ErrIDExists       = errors.New("member ID already exist")
	ErrIDRemoved      = errors.New(phrases.IDRemoved)
	//lint:ignore ST1005 etcd's text
	ErrPeerURLExists    = errors.New("Peer URLs already exists")
	ErrNotLearner       = errors.New("can only promote a learner member")
	ErrTooManyLearners  = errors.New("too many learner members in cluster")
	ErrInvalidURLs      = errors.New("given member URLs are invalid")
	ErrLearnerNotReady  = errors.New("can only promote a learner member which is in sync with leader")
	ErrNotEnoughStarted = errors.New("re-configuration failed due to not enough started members")
	ErrUnhealthy        = errors.New("unhealthy cluster")
	// ErrLastVoter refuses the removal of the only voter. Raft cannot apply it, because no member could commit anything afterwards.
	ErrLastVoter = errors.New("the last voting member cannot be removed")
	ErrMalformed = errors.New("malformed membership change")
)
