package metrics

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// line is a line of the log.
type line struct {
	message string // without numbers and IDs
	fields  map[string]any
}

var number = regexp.MustCompile(`\b[0-9a-f]*[0-9][0-9a-f]*\b`)

// readLines returns the complete lines of a log after an offset, and the offset of their end.
func readLines(t *testing.T, path string, offset int) (lines []line, end int) {
	text, err := os.ReadFile(path)
	check(t, err)
	end = bytes.LastIndexByte(text, '\n') + 1
	for raw := range bytes.Lines(text[offset:end]) {
		if bytes.Contains(raw, []byte(secret)) {
			t.Errorf("a value or a password is logged: %s", raw)
		}
		var l line
		check(t, json.Unmarshal(raw, &l.fields))
		l.message = number.ReplaceAllString(l.text("msg"), "N")
		lines = append(lines, l)
	}
	return lines, end
}

func (l line) text(field string) string {
	if value, found := l.fields[field]; found {
		return fmt.Sprint(value)
	}
	return ""
}

var (
	// ofEvents matches the files of etcd that log requests, maintenance, alarms, lost members and elections. Others log
	// the start, users, changes of the membership, and the details of etcd's own protocol.
	ofEvents = regexp.MustCompile(
		`^(txn|v3rpc|apply|read|lease|backend|etcdhttp|v3compactor|traceutil|snap|v3@[^/]*)/|` +
			`^mvcc/(kvstore_compaction|index|hash)\.|^rafthttp/(peer_status|snapshot_sender|http)\.|` +
			`^etcdserver/(server|raft|snapshot_merge)\.|^wal/wal\.`)
	// ofStarts matches what these files log about the start and the membership.
	ofStarts = regexp.MustCompile(`cluster version|election tick|publish|starting etcd server|bootstrap|` +
		`configuration change|promote learner|remote peer|removed member|created a new WAL|detect schema version`)

	// incidentalLine matches the lines that a busy machine causes at random. They are compared if both have them.
	incidentalLine = regexp.MustCompile(`^(slow fdatasync|leader failed to send out|waiting for ReadIndex|timed out|` +
		`ignored out-of-date|first commit in|snapshotting taking too long|` +
		`failed to (send|receive|read|decode|process|save|revoke|get read index)|failed auto periodic|retrying WAL)|` +
		`isn't a leader|member's leadership`)
	// ofEveryElection matches the lines of the raft library that do not depend on the order of messages.
	ofEveryElection = regexp.MustCompile(
		`starting a new election|became (candidate|leader)|elected leader|starts to transfer`)

	// random matches the parts of a request or a response that contain IDs, and the spaces that protobuf varies.
	random = regexp.MustCompile(`header:[<{][^>}]*[>}]|\bsize:\d+|simple_token:[^>]*|\s`)
)

// compareLines checks that Upkeep has written a line like each of etcd's. Its line may come from an earlier scenario,
// because etcd writes some of its lines late.
func (p *pair) compareLines(ours, theirs observation) (differences []string) {
	candidates := map[string][]line{}
	for _, l := range slices.Concat(p.upkeep.lines, ours.lines) {
		candidates[l.message] = append(candidates[l.message], l)
	}
	for _, l := range theirs.lines {
		same := candidates[l.message]
		if !isWanted(l) || len(same) == 0 && isIncidental(l) {
			continue
		}
		if !slices.ContainsFunc(same, func(our line) bool { return covers(our, l) }) {
			const form = "no %s line %q with the fields %s %s"
			differences = append(differences, fmt.Sprintf(form, l.text("level"), l.message, l.names(), l.request()))
		}
	}
	return differences
}

// onlyInEtcd has the beginnings of the messages that Upkeep does not log.
var onlyInEtcd = []string{
	// It lists the steps of etcd's code for a slow request.
	"trace",
	// etcd closes and opens the database. Upkeep replaces its file while requests continue.
	"Opening", "closing old", "closed old", "grpc service status changed",
	// The database is the snapshot, and members keep the Raft log for those that lag.
	"triggering snapshot", "skip compaction",
	// A Raft snapshot from the leader has one file, which is installed in one step.
	"sending merged", "sent merged", "sent database snapshot to writer", "saved database", "applied incoming",
	"applySnapshot", "restor", "removing old", "removed old", "adding peers", "added peers",
}

// isWanted reports whether Upkeep should have a line of etcd.
func isWanted(l line) bool {
	listed := slices.ContainsFunc(onlyInEtcd, func(start string) bool { return strings.HasPrefix(l.message, start) })
	ofStart := ofStarts.MatchString(l.message) || strings.Contains(l.text("request"), "cluster_")
	return ofEvents.MatchString(l.text("caller")) && !ofStart && !listed
}

func isIncidental(l line) bool {
	return incidentalLine.MatchString(l.message) ||
		l.text("logger") == "raft" && !ofEveryElection.MatchString(l.message)
}

// names returns the names of the fields that Upkeep must have, too.
func (l line) names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.fields)), func(name string) bool { return name == "stacktrace" })
}

// request returns the fields that describe a request and its response, unless they are empty or unknown (-1).
func (l line) request() map[string]string {
	found := map[string]string{}
	for _, name := range []string{
		"prefix", "request", "response", "response type", "request content", "request count", "request size",
		"response count",
	} {
		if text := l.text(name); text != "" && text != "-1" {
			found[name] = random.ReplaceAllString(text, "")
		}
	}
	if size, _ := l.fields["response size"].(float64); size > 0 {
		found["response size"] = "known"
	}
	return found
}

// covers reports whether our line has the level and the fields of theirs, and describes the same request.
func covers(ours, theirs line) bool {
	request := ours.request()
	for name, text := range theirs.request() {
		if request[name] != text {
			return false
		}
	}
	lacks := func(name string) bool { return ours.fields[name] == nil }
	return ours.text("level") == theirs.text("level") && !slices.ContainsFunc(theirs.names(), lacks)
}
