package boot

import (
	"errors"
	"fmt"
)

// DamagedError is returned if the database cannot be used, but the log can.
type DamagedError struct{ Reason error }

func (e *DamagedError) Error() string { return fmt.Sprintf("%s; %s", e.Reason, remedyDatabase) }
func (e *DamagedError) Unwrap() error { return e.Reason }

// remedyDatabase is the advice for a damaged database.
const remedyDatabase = "if other members are well, start this one as before with --rebuild-from-peers, and it takes the " +
	"database of one of them; else restore a snapshot into a new directory, with " +
	"`upkeepctl restore --from REPOSITORY` or `upkeepctl snapshot restore`"

// ErrLeft means that the member stops because an operator has taken it out of the cluster.
var ErrLeft = errors.New("this member has left its cluster")

// ErrAlone is returned by Rebuild if there is no other member.
var ErrAlone = errors.New("a cluster of one member has no other to rebuild it from: restore a backup into a new " +
	"data directory with `upkeepctl snapshot restore`, or the running cluster with `upkeepctl restore --online`")
