// Package compat sends the same random requests to Upkeep and to etcd, and compares the answers field by field. It also
// compares the events of watchers, and the histories by HashKV at every revision.
//
// A test consists of rounds. Each round starts two new clusters, of one or three members, and has its own seed. Several
// rounds run concurrently, since they spend most of their time waiting. In rounds called mixed, the second member of
// the Upkeep cluster is a member of etcd.
//
// A round is a sequence of steps. Most steps are one request, which is sent to the same member of both clusters at the
// same time. Some requests are sent as JSON over HTTP, the others over gRPC:
//
//	member 2, "": JSON Put{key: "k07" value: "v1" lease: 1001}
//
// Before the comparison, the test masks values that always differ between two clusters: small numbers replace the IDs
// of members, and terms and sizes become 1. The answers must then be equal. An answer in JSON is decoded into etcd's
// messages and compared like an answer over gRPC. In addition, its status, its content type, and its deviations from
// the usual JSON form must be the same. Such a deviation is, for example, a number in place of a string, or an empty
// field that is not omitted.
//
// Other steps wait. A Lock or a Campaign (waiting_test.go) may have to wait for other callers. After each step, the
// queue in the store shows whose turn it is, and both clusters must have answered exactly those callers. Actions
// (actions_test.go) consist of several requests, or wait for an event: a lease expires, the leader moves, the quota is
// exceeded, a downgrade takes effect.
//
// A failure prints the seed, which UPKEEP_TEST_SEED replays, and a short sequence of steps that still fails. To find
// that sequence, the test replays parts of the round on new clusters for up to two minutes. UPKEEP_TEST_SHRINK sets
// another duration; 0s turns this off.
//
// Some requests are never sent, because etcd's answer depends on chance, etcd crashes, or Upkeep deliberately differs.
// A comment in the generator explains each of them.
package compat

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

func hashOf(t *testing.T, password string) string {
	t.Helper()
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return base64.StdEncoding.EncodeToString(hash)
}

// patient contains flags that keep the leader in place even on a slow machine. They also raise the shortest TTL of a
// lease from two seconds to five. With a shorter TTL, a pause of the machine could let a lease expire in only one
// cluster.
var patient = []string{"--heartbeat-interval=300", "--election-timeout=3000"}

// small contains flags for a small quota, and for requests that are large enough to exceed it.
var small = []string{fmt.Sprint("--quota-backend-bytes=", quotaBytes), fmt.Sprint("--max-request-bytes=", largestBytes)}

// TestSameAnswersAsEtcd compares the answers to requests of all kinds, including invalid ones.
func TestSameAnswersAsEtcd(t *testing.T) {
	proc.Peer(t, "etcd")
	length := longrun.Length(t, 0)
	for _, c := range []struct {
		name  string
		least int
		round round
	}{
		{"one", 64_000, round{setting: setting{members: 1, flags: patient}, lanes: 3, next: (*generator).anything}},
		{"three", 32_000, round{setting: setting{members: 3, flags: patient}, lanes: 3, next: (*generator).anything}},
		{"mixed", 8_000, round{setting: setting{members: 3, mixed: true, flags: patient}, lanes: 1, next: (*generator).anything}},
		{"operated", 8_000, round{setting: setting{members: 3, flags: slices.Concat(patient, small)}, lanes: 2, next: (*generator).operated}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := c.round
			r.kinds = kindsOf(c.name)
			r.steps = 2000
			r.run(t, length, c.least)
		})
	}
}

// kindsOf returns the kinds of steps that a long test must have executed.
func kindsOf(name string) []string {
	kinds := []string{
		"Lock", "Lock that waited", "Lock that waited and lost its place", "Unlock", "Campaign", "Campaign that waited",
		"Campaign that waited and lost its place", "Proclaim", "Leader", "Observe", "Resign", "cancel a waiting call",
		"lease that expires", "LeaseTimeToLive", "HashKV", "JSON Put", "JSON Range", "JSON Txn", "JSON DeleteRange",
		"JSON Compact", "JSON HashKV", "JSON LeaseGrant", "JSON LeaseRevoke", "JSON LeaseTimeToLive", "JSON Lock", "JSON Campaign",
	}
	if name == "operated" { // this test executes fewer steps, so fewer kinds are certain to occur
		return []string{"lease that expires", "Lock", "Campaign", "JSON Put", "JSON Txn", "leader moved", "quota exceeded", "downgrade enabled and canceled", "MemberAdd", "MemberRemove",
			"MemberUpdate", "MemberPromote", "MemberList", "Status", "JSON MemberAdd", "JSON MemberList"}
	}
	if name == "mixed" { // this test also executes fewer steps
		return kinds
	}
	kinds = append(kinds, "JSON Watch", "JSON Status", "JSON Alarm", "JSON LeaseKeepAlive", "malformed unknown method")
	for _, c := range allCalls() {
		if c.name != "AuthEnable" && c.name != "Watch" && c.name != "Observe" && (c.name != "MoveLeader" || name == "one") {
			kinds = append(kinds, "malformed "+c.name)
		}
	}
	return kinds
}

// TestSameUsersAsEtcd lets several users, some with expired tokens, change keys, users and roles at random. It compares
// every answer, and finally the buckets for users and roles.
func TestSameUsersAsEtcd(t *testing.T) {
	proc.Peer(t, "etcd")
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("between the members"), 0o600); err != nil {
		t.Fatal(err)
	}
	length := longrun.Length(t, 0)
	for _, c := range []struct {
		name    string
		members int
		mixed   bool
		tokens  string
		flags   []string
	}{
		{"simple", 1, false, "simple", nil},
		{"jwt", 1, false, "jwt,sign-method=HS256,ttl=1h,priv-key=" + secret, nil},
		{"three", 3, false, "simple", patient},
		{"mixed", 3, true, "simple", patient},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := round{
				setting: setting{members: c.members, mixed: c.mixed, auth: true, flags: append([]string{"--auth-token=" + c.tokens}, c.flags...)},
				steps:   2000, lanes: 2, user: "root", after: sameBuckets,
				next: func(_ *generator, o *officer) step { return o.next() },
			}
			r.run(t, length, 16_000)
		})
	}
}

// sameBuckets compares the users and roles in the databases of both clusters.
func sameBuckets(t *testing.T, p *pair) error {
	p.both(func(s *side) {
		s.hangUp()
		s.members[0].Stop()
	})
	lists := [][]string{users(t, p.ours.members[0]), users(t, p.theirs.members[0])}
	if !slices.Equal(lists[0], lists[1]) {
		return fmt.Errorf("the buckets differ\nupkeep: %q\netcd:   %q", lists[0], lists[1])
	}
	if len(lists[0]) < 2 && p.played >= leastSteps {
		return fmt.Errorf("the buckets are almost empty: %q", lists[0])
	}
	return nil
}
