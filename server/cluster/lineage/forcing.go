package lineage

import (
	"fmt"
	"time"
)

// Flag says how a start asks for forcing a new cluster.
type Flag int

const (
	// NewFlag is --force-new-cluster, which the last start did not have.
	NewFlag Flag = iota
	// KeptFlag is a NewFlag that has just been ignored: the operator has stopped the other members, and tries again.
	KeptFlag
	// ForgottenFlag is --force-new-cluster that has stayed in the settings. It is no request of an operator.
	ForgottenFlag
	// PresetFlag is --force-new-cluster that the machine already had without data. The others probably have it, too.
	PresetFlag
	// SharedFlag is --force-new-cluster-on with the name of this member.
	SharedFlag
)

// IsRequest reports whether an operator has just asked for forcing. Only an operator can know that silent members are
// lost, and not cut off or still booting.
func (f Flag) IsRequest() bool { return f == NewFlag || f == KeptFlag }

// AskAgain says how an operator turns --force-new-cluster into a NewFlag.
const AskAgain = "restart this member once without --force-new-cluster, and then with it"

// Place says where a data directory is started.
type Place int

const (
	// AtHome is the address of its member, or an address in the --join of its cluster.
	AtHome Place = iota
	// Nearby is another address, with the --join of its cluster.
	Nearby
	// Away is any other address.
	Away
	// Copy is another address, if the member also runs as another process, or the directory has another path.
	Copy
)

// Facts are what a member knows when it starts with a flag for forcing.
type Facts struct {
	Flag   Flag
	Place  Place
	Waited time.Duration // since the member began to ask the others

	Voters  int  // in its member list
	Votes   bool // it is one of them
	LostLog bool // it knows that it has lost log entries
	// Needed means that it is one of at most two voters, before and after any change that is in its log.
	Needed bool
	// Unheard means that it may know only former members, and that the current ones have not had the time to call it.
	Unheard bool

	Answering int  // the other voters that answer, and have their logs
	HalfEmpty bool // machines without data answer for at least half of the voters, in every member list that is known
	// Runs is the evidence that the cluster works without this member, or "".
	Runs string
	// Successor is the address of a member that was forced before, and has left this one behind, or "".
	Successor string
	// WasHeld means that it remembers a successor, which may be silent only because it boots later.
	WasHeld bool
}

// Verdict is the effect of a flag for forcing.
type Verdict int

const (
	// Wait means that the member asks the others again.
	Wait Verdict = iota
	// Ignore means that it starts as if it did not have the flag.
	Ignore
	// Force means that it continues alone, in the place of its cluster.
	Force
	// ForceCopy means that it continues alone, and never calls the members of its cluster again.
	ForceCopy
)

// Decide is the only place that determines whether a flag for forcing acts. The reason is for the log.
func (f Facts) Decide() (verdict Verdict, reason string) {
	obstacle, mayWait := f.obstacle(), f.Waited < f.MaxWait()
	switch {
	case f.Flag != SharedFlag && f.Place == Copy, f.Flag == NewFlag && f.Place == Away:
		return ForceCopy, "this data directory runs at another address than its member"
	case f.Flag == NewFlag && f.Place == Nearby && mayWait:
		return Wait, "this machine does not find itself at the address of its member"
	case f.Flag == NewFlag && f.Place == Nearby && obstacle != "":
		return ForceCopy, "this data directory runs at another address than its member, and " + obstacle
	case obstacle != "":
		return Ignore, obstacle
	case f.WasHeld && f.Flag != NewFlag:
		return Ignore, "this member has met a cluster that was forced out of its own, and the flag is not new"
	case f.Voters == 1 && f.Votes && f.Flag == NewFlag: // only learners are left behind
		return Force, "this member is the only voter"
	case f.Voters == 1 && f.Votes && !f.LostLog:
		return Ignore, "this member is the only voter"
	case f.HalfEmpty && !f.Unheard:
		return Force, "at least half of the voters run without data"
	case mayWait || f.Unheard:
		return Wait, "the other voters may be starting, too"
	case f.actsOnSilence():
		return Force, "no majority of the voters answers"
	}
	return Ignore, "the flag has stayed in the settings, and the silent voters may still have their data"
}

func (f Facts) actsOnSilence() bool {
	return f.Flag.IsRequest() || f.Flag == ForgottenFlag && f.Needed && !f.LostLog
}

// obstacle returns the reason why the cluster must not be replaced, or "".
func (f Facts) obstacle() string {
	present := f.Answering
	if f.Votes {
		present++
	}
	switch {
	case f.Runs != "":
		return f.Runs
	case f.Successor != "":
		return fmt.Sprintf("the member at %s was already forced", f.Successor)
	case f.Answering > 0 && f.LostLog:
		return "this member has lost log entries, and another voter with its log answers"
	case f.Answering > 0 && 2*present > f.Voters:
		return fmt.Sprintf("%d of the %d voters are running", present, f.Voters)
	}
	return ""
}

// MaxWait returns how long the member waits for machines that start at the same time.
func (f Facts) MaxWait() time.Duration {
	switch {
	case f.Flag == SharedFlag:
		return 30 * time.Second
	case f.Flag != NewFlag && f.actsOnSilence():
		return 15 * time.Second
	}
	return 2 * time.Second
}
