package compat

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// step is one action of a client. It contains nothing that depends on the servers, so any selection of steps can be
// replayed.
type step struct {
	user   string
	member int    // index of the member that receives the request
	method string // gRPC path if req does not determine it; HTTP path for raw JSON
	req    proto.Message
	raw    []byte // malformed body, in place of req
	json   int    // asJSON or asProtoName if the request is sent as JSON over HTTP
	stream int    // number of the watch stream, for a WatchRequest
	call   int    // number of a Lock or Campaign call, from 1; 0 for other requests
	act    action // if set, the step is this action instead of a request
}

// action is a step that consists of several requests or waits for an event.
type action interface {
	fmt.Stringer
	kind() string
	play(p *pair, st step) error
}

// kind returns the name under which the step is counted.
func (s step) kind() string {
	prefix := ""
	if s.json > 0 {
		prefix = "JSON "
	}
	if s.raw != nil {
		prefix += "malformed "
	}
	if s.act != nil {
		return s.act.kind()
	}
	if c := callOf(s); c != nil {
		return prefix + c.name
	}
	for _, c := range allCalls() {
		if c.http != "" && c.http == s.method {
			return prefix + c.name
		}
	}
	return prefix + "unknown method"
}

func (s step) String() string {
	if s.act != nil {
		return fmt.Sprintf("member %d, %q: %s %v", s.member+1, s.user, s.kind(), s.act)
	}
	if s.raw != nil {
		return fmt.Sprintf("member %d, %q: %s %q", s.member+1, s.user, s.method, s.raw)
	}
	body := strings.Join(strings.Fields(prototext.Format(s.req)), " ")
	if len(body) > 1000 {
		body = fmt.Sprintf("%s … (%d bytes)", body[:1000], len(body))
	}
	return fmt.Sprintf("member %d, %q: %s{%s}", s.member+1, s.user, s.kind(), body)
}

// pair holds the two clusters that are compared.
type pair struct {
	ours, theirs *side
	rev          int64 // newest revision in an answer of etcd
	floor        int64 // compacted revision
	auth, mixed  bool
	played       int
	last         answer         // last answer of etcd
	waits        []int          // numbers of the calls that have not been answered yet
	caughtUp     map[int]bool   // members that have applied all committed entries
	kinds        map[string]int // number of executed steps of each kind
	outcomes     map[string]int
}

// quiet is a test that never counts as failed. It keeps the members from printing their logs while the test looks for a
// shorter sequence of steps that fails.
type quiet struct{ *testing.T }

func (quiet) Failed() bool { return false }

// etcdOfMixed is the index of the etcd member in a mixed cluster.
const etcdOfMixed = 1

// setting configures the clusters of a test.
type setting struct {
	members int
	mixed   bool // one member of the Upkeep cluster runs etcd; etcdOfMixed is its index
	auth    bool // authentication may be enabled
	flags   []string
	from    origin
}

func startPair(t testing.TB, s setting) *pair {
	t.Helper()
	p := &pair{rev: 1, caughtUp: map[int]bool{}, kinds: map[string]int{}, outcomes: map[string]int{}, auth: s.auth, mixed: s.mixed}
	etcd := proc.Command{Program: proc.Peer(t, "etcd")}
	theirs := slices.Repeat([]proc.Command{etcd}, s.members)
	ours := slices.Repeat([]proc.Command{{
		Program: proc.Build(t, "upkeep"),
		Flags: []string{
			"--auto-recover-nospace=false",          // etcd does not recover on its own
			"--feature-gates=CompactHashCheck=true", // etcd keeps the hash of a compaction of any size
		},
	}}, s.members)
	if s.mixed {
		ours[etcdOfMixed] = etcd
	}
	done := make(chan struct{})
	go func() { defer close(done); p.theirs = startSide(t, "etcd", s.from, theirs, s.flags...) }()
	p.ours = startSide(t, "upkeep", s.from, ours, s.flags...)
	<-done
	if p.theirs == nil { // startSide has reported the reason
		t.FailNow()
	}
	if s.from.file != "" { // compare the history before any compaction changes it
		err := p.request(step{req: &pb.HashKVRequest{}})
		if err != nil {
			t.Fatal(err)
		}
		p.floor = max(0, p.last.messages[0].(*pb.HashKVResponse).CompactRevision)
	}
	return p
}

func (p *pair) stop() { p.ours.stop(); p.theirs.stop() }

// both runs f for both clusters at the same time.
func (p *pair) both(f func(s *side)) {
	done := make(chan struct{})
	go func() { defer close(done); f(p.theirs) }()
	f(p.ours)
	<-done
}

// play executes a step on both clusters, and returns an error that describes any difference.
func (p *pair) play(st step) error {
	p.played++
	p.kinds[st.kind()]++
	if st.act != nil {
		return st.act.play(p, st)
	}
	if st.call > 0 {
		return p.begin(st)
	}
	if err := p.request(st); err != nil {
		return err
	}
	return p.resolve()
}

func (p *pair) request(st step) error {
	st = p.withRevision(st)
	if r, ok := st.req.(*pb.WatchRequest); ok {
		return p.watch(st, r)
	}
	if err := p.closeEndangeredWatches(st); err != nil {
		return err
	}
	if _, ok := st.req.(*pb.CompactionRequest); ok {
		// Wait until all watchers are up to date. Otherwise, the compaction could remove events that only one cluster
		// has sent.
		if err := cmp.Or(p.settle(), p.settleCalls()); err != nil {
			return err
		}
		// A compaction stores its hash only if the previous one has finished, which must not depend on the load.
		for member := range p.ours.members {
			p.awaitDeletions(step{user: st.user, member: member})
		}
	}
	// An answer from the member's own state depends on how many entries the member has applied, so let the member catch
	// up first. With authentication, every answer depends on this, because the member looks up the token in its own
	// state.
	if p.auth || !atomic(st) {
		p.catchUp(st.member)
	}
	if _, ok := st.req.(*pb.HashKVRequest); ok {
		p.awaitDeletions(st)
	}
	if forwarded(st) { // the answer comes from the leader, which can be any member
		for member := range p.ours.members {
			p.catchUp(member)
		}
	}
	var got, want answer
	p.both(func(s *side) {
		if s == p.ours {
			got = s.do(st)
		} else {
			want = s.do(st)
		}
	})
	if want.err == nil {
		p.both(func(s *side) { s.spoilSignedToken(st.req) })
	}
	if !local(st) {
		// Only the member that answered has certainly applied this change. That member is up to date if it had also
		// applied all earlier entries.
		caughtUp := p.caughtUp[st.member] || atomic(st) && want.err == nil
		clear(p.caughtUp)
		p.caughtUp[st.member] = caughtUp && !forwarded(st)
	}
	return p.compare(st, got, want)
}

// compare checks that both clusters gave the same answer to a step, and keeps the answer and its revisions for later
// steps.
func (p *pair) compare(st step, got, want answer) error {
	for _, m := range append(slices.Clone(got.messages), want.messages...) {
		ignoreLeases(m)
	}
	if !got.equal(want) {
		return fmt.Errorf("step %d: %v\nupkeep: %v\netcd:   %v", p.played, st, got, want)
	}
	p.last = want
	if want.err != nil {
		p.outcomes[want.err.Error()]++
	} else if st.req != nil {
		if c, ok := st.req.(*pb.CompactionRequest); ok {
			p.floor = max(p.floor, c.Revision)
		}
		p.outcomes[st.kind()]++
	}
	for _, m := range want.messages {
		p.rev = max(p.rev, revisionOf(m))
	}
	return nil
}

// ignoreLeases removes the lease of each pair that has no value. If a request asks only for keys, etcd 3.7 omits the
// leases, but Upkeep and etcd up to 3.6 return them.
func ignoreLeases(m proto.Message) {
	switch m := m.(type) {
	case *pb.RangeResponse:
		for _, kv := range m.GetKvs() {
			if len(kv.Value) == 0 {
				kv.Lease = 0
			}
		}
	case *pb.RangeStreamResponse:
		ignoreLeases(m.GetRangeResponse())
	case *pb.TxnResponse:
		for _, op := range m.GetResponses() {
			ignoreLeases(op.GetResponseRange())
			ignoreLeases(op.GetResponseTxn())
		}
	}
}

// atomic reports whether a member answers a step only after it has applied all entries that were committed before the
// request. The answer is then the same even if the member lagged when the request arrived.
func atomic(st step) bool {
	switch r := st.req.(type) {
	case *pb.PutRequest, *pb.DeleteRangeRequest:
		return true
	case *pb.RangeRequest:
		return !r.Serializable
	}
	return false
}

// local reports whether a step adds no entry to the log, so that no member falls behind.
func local(st step) bool {
	switch st.req.(type) {
	case *pb.RangeRequest, *pb.HashKVRequest, *pb.StatusRequest, *pb.HashRequest, *pb.LeaseTimeToLiveRequest,
		*pb.LeaseLeasesRequest, *pb.MemberListRequest:
		return true
	}
	return false
}

// forwarded reports whether the leader answers the step instead of the member that receives it.
func forwarded(st step) bool {
	switch st.req.(type) {
	case *pb.MemberPromoteRequest, *pb.MoveLeaderRequest, *pb.LeaseKeepAliveRequest:
		return true
	}
	return false
}

// catchUp makes a member apply all committed entries, for answers that depend on the member's own state. Normally, a
// linearizable read is enough. With authentication, not every user may read, so catchUp sends a request that goes
// through the log instead.
func (p *pair) catchUp(member int) {
	if len(p.ours.members) == 1 || p.caughtUp[member] {
		return
	}
	question := step{member: member, req: &pb.RangeRequest{Key: []byte("level"), CountOnly: true}}
	if p.auth {
		question.req = &pb.AuthStatusRequest{}
	}
	p.both(func(s *side) { s.do(question) })
	p.caughtUp[member] = true
}

// awaitDeletions waits until the member has deleted all compacted revisions. After the deletion, HashKV at the
// compacted revision returns a hash that the member computed during the deletion. To wait, awaitDeletions requests a
// physical compaction, which is answered after the deletion, even if its revision is already compacted.
func (p *pair) awaitDeletions(st step) {
	if p.floor > 0 {
		late := step{user: st.user, member: st.member, req: &pb.CompactionRequest{Revision: p.floor, Physical: true}}
		p.both(func(s *side) { s.do(late) })
	}
}

func (p *pair) watch(st step, r *pb.WatchRequest) error {
	if r.GetCancelRequest() != nil || r.RequestUnion == nil {
		// This request ends a watcher or the whole stream, so wait for the remaining events first.
		if err := p.settle(); err != nil {
			return err
		}
	}
	p.catchUp(st.member)
	start := r.GetCreateRequest().GetStartRevision()
	if r.RequestUnion != nil {
		if err := p.renew(st.stream); err != nil {
			return err
		}
	}
	errs := make(chan error, 2)
	p.both(func(s *side) {
		w, err := s.watch(st)
		if err == nil && r.RequestUnion == nil {
			w.close()
			delete(s.streams, st.stream)
		} else if err == nil {
			w.startsAt(start > p.rev)
			var id int64
			if id, err = w.request(r); id >= 0 && start > 0 && start < p.floor { // the watcher will be cancelled, because its start is compacted
				w.until(patience, func() bool { return !w.live[id] || w.mute })
			}
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", s.name, err)
		}
		errs <- err
	})
	for range 2 {
		if err := <-errs; err != nil {
			return fmt.Errorf("step %d: %v: %w", p.played, st, err)
		}
	}
	return p.compareWatches(false)
}

// renew closes the watch stream with the given number if it no longer reports its progress. The next request then opens
// a new one.
func (p *pair) renew(n int) error {
	ours, theirs := p.ours.streams[n], p.theirs.streams[n]
	if ours == nil || !ours.isMute() && !theirs.isMute() {
		return nil
	}
	return p.closeWatch(n)
}

// closeWatch compares the remaining events, and closes the watch stream with the given number.
func (p *pair) closeWatch(n int) error {
	if err := p.settle(); err != nil {
		return err
	}
	for _, s := range []*side{p.ours, p.theirs} {
		s.streams[n].close()
		delete(s.streams, n)
	}
	return nil
}

// settle waits until all watchers have received all events, and compares the events.
func (p *pair) settle() error {
	for n := range p.ours.streams {
		errs := make(chan error, 2)
		p.both(func(s *side) {
			err := s.streams[n].settle(p.rev)
			if err != nil {
				err = fmt.Errorf("step %d: %s: %w", p.played, s.name, err)
			}
			errs <- err
		})
		for range 2 {
			if err := <-errs; err != nil {
				return err
			}
		}
	}
	// Some streams cannot report up to which revision they have sent all events. Therefore, compare the events
	// repeatedly until they are equal.
	err := p.compareWatches(true)
	for end := time.Now().Add(patience); err != nil && time.Now().Before(end); err = p.compareWatches(true) {
		time.Sleep(20 * time.Millisecond)
	}
	return err
}

// compareWatches compares the events that the watchers have received so far. If settled is false, one cluster may be
// ahead of the other, and only the events that both have sent are compared.
func (p *pair) compareWatches(settled bool) error {
	for n, w := range p.ours.streams {
		got, gotEnd := w.account()
		want, wantEnd := p.theirs.streams[n].account()
		if !settled {
			cut(got, want)
		} else if !sameError(gotEnd, wantEnd) {
			return fmt.Errorf("step %d: watch stream %d ended\nupkeep: %v\netcd:   %v", p.played, n, gotEnd, wantEnd)
		}
		if !reflect.DeepEqual(got, want) {
			for id := range want { // show only the differences
				if reflect.DeepEqual(got[id], want[id]) {
					delete(got, id)
					delete(want, id)
				}
			}
			return fmt.Errorf("step %d: watch stream %d\nupkeep: %s\netcd:   %s", p.played, n, lines(got), lines(want))
		}
	}
	return nil
}

// cut shortens both lists of each watcher to the length of the shorter one.
func cut(a, b map[int64][]string) {
	for id := range a {
		n := min(len(a[id]), len(b[id]))
		a[id], b[id] = a[id][:n], b[id][:n]
	}
	for _, m := range []map[int64][]string{a, b} {
		for id := range m {
			if len(m[id]) == 0 {
				delete(m, id)
			}
		}
	}
}

func lines(heard map[int64][]string) string {
	var out strings.Builder
	for id, said := range heard {
		fmt.Fprintf(&out, "\n  watcher %d: %d lines, the last", id, len(said))
		for _, line := range said[max(0, len(said)-8):] {
			fmt.Fprintf(&out, "\n    %s", line)
		}
	}
	return out.String()
}

// finish compares the complete results of a round: the events of the watchers, and HashKV at every revision.
func (p *pair) finish(user string) error {
	if err := p.lowerAlarms(step{user: user}); err != nil {
		return err
	}
	if err := p.giveUpAll(); err != nil {
		return err
	}
	if err := p.settle(); err != nil {
		return err
	}
	for member := range p.ours.members {
		if err := p.sameHistory(user, member); err != nil {
			return err
		}
	}
	return nil
}

// sameHistory compares HashKV at every revision, with several concurrent requests.
func (p *pair) sameHistory(user string, member int) error {
	p.catchUp(member)
	p.awaitDeletions(step{user: user, member: member})
	var got, want []answer
	p.both(func(s *side) {
		hashes := make([]answer, p.rev)
		next := make(chan int64)
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for i := range next {
					hashes[i] = s.do(step{user: user, member: member, req: &pb.HashKVRequest{Revision: i + 1}})
				}
			})
		}
		for i := range p.rev {
			next <- i
		}
		close(next)
		all.Wait()
		if s == p.ours {
			got = hashes
		} else {
			want = hashes
		}
	})
	for i := range got {
		st := step{user: user, member: member, req: &pb.HashKVRequest{Revision: int64(i) + 1}}
		if err := p.compare(st, got[i], want[i]); err != nil {
			return err
		}
	}
	return nil
}

func sameError(a, b error) bool {
	return status.Code(a) == status.Code(b) && status.Convert(a).Message() == status.Convert(b).Message()
}

func text(answers []proto.Message) string {
	if len(answers) == 0 {
		return "no answer"
	}
	var out []string
	for _, m := range answers {
		out = append(out, prototext.Format(m))
	}
	return strings.Join(out, "; ")
}
