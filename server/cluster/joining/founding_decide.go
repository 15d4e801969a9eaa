package joining

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Self describes the machine that decides.
type Self struct {
	Run      string   // random ID of this process
	ID       string   // of the disk
	List     []string // the entries of --join, sorted
	Founders int      // --founders, or 0
}

// Answer is the answer of one address in the list.
type Answer struct {
	Entry string // the address, for messages
	Err   error  // the reason if there is no answer; the other fields are then empty
	Run   string // random ID of the process that has answered

	// Caller means that the address is not in the list, but that a member has called this machine from there.
	Caller bool
	// Stranger means that the answer is missing because the machine has another secret, or takes no questions.
	Stranger bool
	List     []string // its --join

	// These fields describe a machine without data.
	Founder  Founder
	Founders int

	// These fields describe a member of a cluster.
	Cluster   uint64
	Lineage   uint64 // 0 if it is unknown
	HasLeader bool
	LostLog   bool // the member has lost its log, and waits for a majority
	Founded   Set  // the set with which the cluster was founded, if the asking machine belongs to it and has not started yet
}

// Action is what a machine without data does next.
type Action int

// Values of Action.
const (
	Wait   Action = iota // ask again
	Join                 // ask Decision.Through to add this machine to their cluster
	Follow               // found Decision.Set, which others have founded
	Found                // found Decision.Set, if all of them confirm it
)

// Decision is the result of Decide.
type Decision struct {
	Action  Action
	Set     Set
	Through []string // entries
	// Missing lists the entries that have not answered. Problems are the other reasons to wait.
	Missing  []string
	Problems []string
}

// Decide returns what this machine does next, after it has asked every address.
func (s Self) Decide(answers []Answer) Decision {
	answers, doubts := s.screenCallers(answers)
	// If members have the same list as this machine, it was told to join their cluster. Another one has only got an address in the list.
	isMeant := func(cluster uint64) bool {
		return slices.ContainsFunc(answers, func(a Answer) bool { return a.Cluster == cluster && slices.Equal(a.List, s.List) })
	}
	anyIsMeant := slices.ContainsFunc(answers, func(a Answer) bool { return a.Cluster != 0 && isMeant(a.Cluster) })
	running := map[uint64][]string{} // entries of clusters with a leader
	lineages := map[uint64]bool{}    // of these
	var founded, foundedRunning Set
	for _, a := range answers {
		if a.Cluster == 0 || anyIsMeant && !isMeant(a.Cluster) {
			continue
		}
		if a.HasLeader && a.Lineage != 0 {
			lineages[a.Lineage] = true
		}
		if a.HasLeader {
			running[a.Cluster] = append(running[a.Cluster], a.Entry)
		}
		if a.Founded.Has(s.ID) {
			founded = a.Founded
			if a.HasLeader {
				foundedRunning = a.Founded
			}
		}
	}
	switch {
	case len(running) > 1:
		return Decision{Problems: []string{"the list contains members of different clusters: " + describeClusters(running) +
			". Remove the members of all but one from --join"}}
	case len(lineages) > 1:
		return Decision{Problems: []string{"the list contains members of two clusters with the same ID: " + describeClusters(running) +
			". Stop the members of one of them; `upkeepctl maintenance status` names them"}}
	case foundedRunning != nil:
		return Decision{Action: Follow, Set: foundedRunning}
	case len(running) == 1:
		for _, through := range running {
			return Decision{Action: Join, Through: through}
		}
	case founded != nil:
		return Decision{Action: Follow, Set: founded}
	}
	return s.decideFounding(answers, doubts)
}

// screenCallers removes the answers of callers whose cluster this machine was not told to join. A member calls the address of a lost machine for
// some time, whoever has this address by then. So a caller counts only if it has the same list and the same secret.
//
// It is uncertain what the operator means if the caller's list contains all machines of this one's. This machine then
// neither joins the caller nor founds a cluster, and doubts contains the reasons.
func (s Self) screenCallers(answers []Answer) (kept []Answer, doubts []string) {
	for _, a := range answers {
		switch {
		case !a.Caller, a.Err != nil && !a.Stranger, a.Cluster != 0 && slices.Equal(a.List, s.List):
			kept = append(kept, a)
		case a.Cluster == 0:
		case !slices.ContainsFunc(s.List, func(machine string) bool { return !slices.Contains(a.List, machine) }):
			doubts = append(doubts, fmt.Sprintf("%s, a member of cluster %s, expects a member at the address of this machine. To join that cluster, "+
				"add %[1]s to --join. To bootstrap another one, give it a --join-token-file of its own",
				a.Entry, strconv.FormatUint(a.Cluster, 16)))
		}
	}
	return kept, doubts
}

func describeClusters(running map[uint64][]string) string {
	var texts []string
	for id, entries := range running {
		texts = append(texts, fmt.Sprintf("%s in cluster %s", strings.Join(entries, " and "), strconv.FormatUint(id, 16)))
	}
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}

// decideFounding checks whether the machines can found a cluster now. There is no cluster that this machine can join.
func (s Self) decideFounding(answers []Answer, doubts []string) Decision {
	d := Decision{Problems: doubts}
	problem := func(format string, args ...any) { d.Problems = append(d.Problems, fmt.Sprintf(format, args...)) }
	var founders []Founder
	entryOf := map[string]string{} // by process
	named := map[string]string{}   // entry by name
	for _, a := range answers {
		first, twice := entryOf[a.Run]
		switch {
		case a.Err != nil:
			d.Missing = append(d.Missing, a.Entry)
			continue
		case a.HasLeader:
			problem("%s belongs to cluster %s, which has another list: remove it from --join", a.Entry, strconv.FormatUint(a.Cluster, 16))
			continue
		case a.LostLog:
			problem("%s has lost its log, and waits for a majority of cluster %s", a.Entry, strconv.FormatUint(a.Cluster, 16))
			continue
		case a.Cluster != 0:
			problem("%s has the data of cluster %s, which has no quorum. "+
				"Start the other members of this cluster with their data. If this data is "+
				"lost for good, restart %[1]s once with --force-new-cluster", a.Entry, strconv.FormatUint(a.Cluster, 16))
			continue
		case twice && s.Founders == 0:
			problem("%s and %s are the same machine: remove one of them from --join on all machines", first, a.Entry)
			continue
		case twice:
			continue // one machine with several addresses
		}
		entryOf[a.Run] = a.Entry
		if !slices.Equal(a.List, s.List) || a.Founders != s.Founders {
			problem("%s has another list: %s there, and %s here. Start all machines with the same list", a.Entry,
				describeList(a.List, a.Founders), describeList(s.List, s.Founders))
		}
		if a.Founder.ID == s.ID && a.Run != s.Run {
			problem("%s runs on a copy of this machine's data directory: empty one of the two directories", a.Entry)
		}
		if len(a.Founder.PeerURLs) == 0 {
			problem("%s has not reached itself at any address of the list yet", a.Entry)
		}
		if other, taken := named[a.Founder.Name]; taken {
			problem("%s and %s have the same --name, %s", other, a.Entry, a.Founder.Name)
		}
		named[a.Founder.Name] = a.Entry
		founders = append(founders, a.Founder)
	}
	_, listed := entryOf[s.Run]
	switch {
	case !listed && len(d.Missing) == 0:
		problem("no address in --join leads to this machine, so it waits for the others to bootstrap a cluster")
	case s.Founders != 0 && len(founders) != s.Founders && len(d.Missing)+len(d.Problems) == 0:
		problem("%d machines answer, and --founders is %d", len(founders), s.Founders)
	}
	if len(d.Missing)+len(d.Problems) == 0 {
		d.Action, d.Set = Found, newSet(founders)
	}
	return d
}

func describeList(list []string, founders int) string {
	text := "--join " + strings.Join(list, ",")
	if founders != 0 {
		text += fmt.Sprintf(" --founders %d", founders)
	}
	return text
}
