package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/grpcserver"
	"github.com/upkeep-kv/upkeep/server/state/apply"
	"github.com/upkeep-kv/upkeep/server/state/auth"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

// fakeAuth accepts each user's name as the user's token. Each user may use only the key with the same name, and root may do everything.
type fakeAuth struct {
	afterCheck func() // called after each successful check, unless nil; set it only between calls
	mu         struct {
		sync.Mutex
		revision uint64
		hashed   int
	}
}

func newFakeAuth() *fakeAuth {
	a := &fakeAuth{}
	a.mu.revision = 5
	return a
}

func (a *fakeAuth) bump() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.revision++
	return a.mu.revision
}

func (a *fakeAuth) revision() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.revision
}

func (a *fakeAuth) Enabled() bool { return true }

func (a *fakeAuth) Identify(_ context.Context, token string) (auth.Identity, error) {
	if token == "garbage" {
		return auth.Identity{}, auth.ErrInvalidToken
	}
	return a.Named(token), nil
}

func (a *fakeAuth) Named(username string) auth.Identity {
	return auth.Identity{Username: username, Revision: a.revision()}
}

func (a *fakeAuth) CheckRead(id auth.Identity, key, end []byte) error {
	switch {
	case id.Username == "":
		return auth.ErrUserEmpty
	case id.Username != "root" && (string(key) != id.Username || len(end) != 0):
		return auth.ErrPermissionDenied
	}
	if a.afterCheck != nil {
		a.afterCheck()
	}
	return nil
}

func (a *fakeAuth) CheckWrite(id auth.Identity, key, end []byte) error {
	return a.CheckRead(id, key, end)
}

func (a *fakeAuth) CheckRoot(id auth.Identity) error { return a.CheckRead(id, []byte("root"), nil) }

func (a *fakeAuth) CheckUser(id auth.Identity) error {
	if id.Username == "" {
		return auth.ErrUserEmpty
	}
	return nil
}

func (a *fakeAuth) CheckFresh(id auth.Identity) error {
	if id.Revision != a.revision() {
		return auth.ErrOldRevision
	}
	return nil
}

func (a *fakeAuth) CheckPassword(_ context.Context, _, password string) (uint64, error) {
	if password != "right" {
		return 0, auth.ErrAuthFailed
	}
	return a.revision(), nil
}

func (a *fakeAuth) Hash(_ context.Context, password string) (string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.hashed++
	return "hash of " + password, nil
}

func (a *fakeAuth) TokenPart() string { return "part" }

func (a *fakeAuth) Sign(token string, _ auth.Identity) (string, error) { return token, nil }

// proposals is a Proposer that records commands instead of applying them.
type proposals struct {
	mu     sync.Mutex
	seen   []*pb.InternalRaftRequest
	answer func(r *pb.InternalRaftRequest) (any, error)
}

func (p *proposals) Propose(_ context.Context, r *pb.InternalRaftRequest) (any, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = append(p.seen, r)
	if p.answer == nil {
		return nil, errors.New("proposed")
	}
	return p.answer(r)
}

func (p *proposals) last() *pb.InternalRaftRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.seen) == 0 {
		return nil
	}
	return p.seen[len(p.seen)-1]
}

func startGuarded(t *testing.T, opts Options) (*harness, *fakeAuth, *proposals) {
	return startGuardedWith(t, newFake(), opts)
}

func startGuardedWith(t *testing.T, f *fake, opts Options) (*harness, *fakeAuth, *proposals) {
	t.Helper()
	users, p := newFakeAuth(), &proposals{}
	deps := f.deps()
	deps.Auth, deps.Proposer = users, p
	return startWith(t, f, deps, opts), users, p
}

func (h *harness) as(user string) context.Context {
	if user == "" {
		return h.ctx
	}
	return metadata.AppendToOutgoingContext(h.ctx, "token", user)
}

// Each method must refuse a call without a user, or propose a command without a user name, which apply refuses. This
// test also covers services that are added later.
func TestEveryMethodChecksTheUser(t *testing.T) {
	h, _, p := startGuarded(t, Options{})
	// AuthStatus and Authenticate need no user. LeaseKeepAlive and Watch are streams, which check the user of each request.
	free := map[string]bool{"AuthStatus": true, "Authenticate": true, "LeaseKeepAlive": true, "Watch": true}
	services := 0
	server := NewServer(h.fake.deps(), Options{}, grpcserver.Config{})
	for service, info := range server.GetServiceInfo() {
		if strings.HasPrefix(service, "grpc.") {
			continue // health and reflection reveal no keys
		}
		services++
		for _, method := range info.Methods {
			if free[method.Name] {
				continue
			}
			before := len(p.seen)
			err := sendEmpty(h, "/"+service+"/"+method.Name, method.IsServerStream)
			if err == nil {
				t.Errorf("%s/%s served a call without a user", service, method.Name)
			}
			if len(p.seen) > before && p.last().Header.GetUsername() != "" {
				t.Errorf("%s/%s proposed as %q", service, method.Name, p.last().Header.Username)
			}
			// Calls with an invalid token must be refused before anything is proposed.
			before = len(p.seen)
			h := *h
			h.ctx = h.as("garbage")
			if err := sendEmpty(&h, "/"+service+"/"+method.Name, method.IsServerStream); err == nil || len(p.seen) > before {
				t.Errorf("%s/%s served a call with an invalid token", service, method.Name)
			}
		}
	}
	if services < 10 {
		t.Fatalf("found only %d services", services)
	}
}

// sendEmpty calls a method with an empty message.
func sendEmpty(h *harness, method string, stream bool) error {
	if !stream {
		return h.conn.Invoke(h.ctx, method, &emptypb.Empty{}, &emptypb.Empty{})
	}
	s, err := h.conn.NewStream(h.ctx, &grpc.StreamDesc{ServerStreams: true}, method)
	if err != nil {
		return err
	}
	if err := errors.Join(s.SendMsg(&emptypb.Empty{}), s.CloseSend()); err != nil {
		return err
	}
	return s.RecvMsg(&emptypb.Empty{})
}

func TestReadsAreChecked(t *testing.T) {
	h, users, _ := startGuarded(t, Options{})
	kv := pb.NewKVClient(h.conn)
	get := func(user, key string) error {
		_, err := kv.Range(h.as(user), &pb.RangeRequest{Key: []byte(key), Serializable: true})
		return err
	}
	readTxn := func(user string, r *pb.TxnRequest) error {
		_, err := kv.Txn(h.as(user), r)
		return err
	}
	ranged := func(key string) []*pb.RequestOp {
		return []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}}
	}
	stream := func(user, key string) error {
		s, err := kv.RangeStream(h.as(user), &pb.RangeRequest{Key: []byte(key), Serializable: true})
		if err == nil {
			_, err = s.Recv()
		}
		return err
	}
	for _, test := range []struct {
		name string
		err  error
		want string
	}{
		{"stream of own key", stream("ann", "ann"), ""},
		{"stream of another's key", stream("ann", "bob"), "etcdserver: permission denied"},
		{"own key", get("ann", "ann"), ""},
		{"another's key", get("ann", "bob"), "etcdserver: permission denied"},
		{"invalid token", get("garbage", "bob"), "etcdserver: invalid auth token"},
		{"root", get("root", "bob"), ""},
		{"transaction", readTxn("ann", &pb.TxnRequest{Success: ranged("ann")}), ""},
		{"transaction, other branch", readTxn("ann", &pb.TxnRequest{Failure: ranged("bob")}), "etcdserver: permission denied"},
		{"transaction, comparison", readTxn("ann", &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("bob")}}}), "etcdserver: permission denied"},
	} {
		if got := message(test.err); got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
	// If permissions change while the response is created, the response must not be sent.
	users.afterCheck = func() { users.bump() }
	for what, err := range map[string]error{
		"range": get("ann", "ann"), "transaction": readTxn("ann", &pb.TxnRequest{Success: ranged("ann")}), "stream": stream("ann", "ann"),
	} {
		if got := message(err); got != "etcdserver: revision of auth store is old" {
			t.Errorf("%s while users change: got %q", what, got)
		}
	}
}

// A member that runs etcd exits when it applies a name that its database cannot store.
func TestLongNamesStayOutOfTheLog(t *testing.T) {
	h, _, p := startGuarded(t, Options{})
	c := pb.NewAuthClient(h.conn)
	name := strings.Repeat("n", schema.MaxKeyBytes+1)
	_, userErr := c.UserAdd(h.as("root"), &pb.AuthUserAddRequest{Name: name, Options: &authpb.UserAddOptions{NoPassword: true}})
	_, roleErr := c.RoleAdd(h.as("root"), &pb.AuthRoleAddRequest{Name: name})
	for _, err := range []error{userErr, roleErr} {
		if message(err) != "etcdserver: name of the user or role is longer than 32768 bytes" || p.last() != nil {
			t.Errorf("got %v, proposed %.100v", err, p.last())
		}
	}
}

func TestProposalsAreSigned(t *testing.T) {
	h, users, p := startGuarded(t, Options{})
	kv := pb.NewKVClient(h.conn)
	for header, token := range map[string]string{"token": "ann", "authorization": "bob"} {
		_, _ = kv.Put(metadata.AppendToOutgoingContext(h.ctx, header, token), &pb.PutRequest{Key: []byte("k")})
		if got := p.last().Header; got.GetUsername() != token || got.GetAuthRevision() != users.revision() {
			t.Errorf("token in metadata key %s: proposed with header %v", header, got)
		}
	}
	_, _ = kv.Put(metadata.AppendToOutgoingContext(h.ctx, "token", "ann", "authorization", "bob"), &pb.PutRequest{Key: []byte("k")})
	if got := p.last().Header.GetUsername(); got != "ann" {
		t.Errorf("with both metadata keys: proposed as %q, want ann", got)
	}
}

// The log must not contain passwords, and only root may cause a password to be hashed.
func TestPasswordsStayOutOfTheLog(t *testing.T) {
	h, users, p := startGuarded(t, Options{})
	c := pb.NewAuthClient(h.conn)
	_, err := c.UserAdd(h.as("ann"), &pb.AuthUserAddRequest{Name: "x", Password: "secret"})
	if message(err) != "etcdserver: permission denied" || users.mu.hashed != 0 || p.last() != nil {
		t.Fatalf("UserAdd by ann: %v, %d passwords hashed, proposed %v", err, users.mu.hashed, p.last())
	}
	_, _ = c.UserAdd(h.as("root"), &pb.AuthUserAddRequest{Name: "x", Password: "secret", HashedPassword: "theirs"})
	if got := p.last().AuthUserAdd; got.Password != "" || got.HashedPassword != "hash of secret" {
		t.Errorf("proposed %v", got)
	}
	_, _ = c.UserChangePassword(h.as("root"), &pb.AuthUserChangePasswordRequest{Name: "x", Password: "secret"})
	if got := p.last().AuthUserChangePassword; got.Password != "" || got.HashedPassword != "hash of secret" {
		t.Errorf("proposed %v", got)
	}
	_, _ = c.Authenticate(h.ctx, &pb.AuthenticateRequest{Name: "x", Password: "right"})
	if got := p.last().Authenticate; got.Password != "" || got.SimpleToken != "part" || p.last().Header != nil {
		t.Errorf("proposed %v", p.last())
	}
}

// If users change after the password was checked, the password must be checked again.
func TestAuthenticateAgain(t *testing.T) {
	h, users, p := startGuarded(t, Options{})
	p.answer = func(r *pb.InternalRaftRequest) (any, error) {
		revision := users.revision()
		if len(p.seen) < 3 {
			revision = users.bump()
		}
		resp := &pb.AuthenticateResponse{Header: &pb.ResponseHeader{}, Token: "part.7"}
		id := auth.Identity{Username: r.Authenticate.Name, Revision: revision}
		return apply.Authenticated{AuthenticateResponse: resp, Identity: id}, nil
	}
	resp, err := pb.NewAuthClient(h.conn).Authenticate(h.ctx, &pb.AuthenticateRequest{Name: "ann", Password: "right"})
	if err != nil || resp.Token != "part.7" || resp.Header.GetMemberId() != 2 || len(p.seen) != 3 {
		t.Fatalf("%v, %v, after %d proposals", resp, err, len(p.seen))
	}
	_, err = pb.NewAuthClient(h.conn).Authenticate(h.ctx, &pb.AuthenticateRequest{Name: "ann", Password: "wrong"})
	if message(err) != "etcdserver: authentication failed, invalid user ID or password" {
		t.Fatal(err)
	}
}

// Without Auth, every call is allowed, and tokens are ignored.
func TestWithoutAuth(t *testing.T) {
	h := start(t, newFake(), Options{})
	h.ctx = h.as("garbage")
	if _, err := pb.NewMaintenanceClient(h.conn).Hash(h.ctx, &pb.HashRequest{}); err != nil {
		t.Error(err)
	}
	if _, err := pb.NewKVClient(h.conn).Put(h.ctx, &pb.PutRequest{Key: []byte("k")}); err != nil {
		t.Error(err)
	}
	if h.fake.proposed[0].Header != nil {
		t.Errorf("proposed with header %v", h.fake.proposed[0].Header)
	}
}

// The common name of a client certificate is the user of a call, if this is enabled and there is no token.
func TestCertificateUsers(t *testing.T) {
	authority := certs.NewAuthority(t, "authority")
	member := authority.Client(t, authority.Issue(t, certs.Spec{CommonName: "member", IPs: []string{"127.0.0.1"}}))
	member.ClientAuth, member.ClientCAs = tls.RequireAndVerifyClientCert, member.RootCAs
	for _, test := range []struct {
		name         string
		certificates bool
		subject      string
		metadata     []string
		want         string
		nobody       bool
	}{
		{"certificate", true, "ann", nil, "ann", false},
		{"token first", true, "ann", []string{"token", "bob"}, "bob", false},
		{"without a name", true, "", nil, "", false},
		{"through the gateway", true, "ann", []string{"grpcgateway-accept", "*/*"}, "", true},
		{"disabled", false, "ann", nil, "", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newFake()
			f.credentials = credentials.NewTLS(member)
			h, _, p := startGuardedWith(t, f, Options{CertificateUsers: test.certificates})
			shown := credentials.NewTLS(authority.Client(t, authority.Issue(t, certs.Spec{CommonName: test.subject})))
			conn, err := grpc.NewClient("passthrough:///member", append(h.dialOptions(), grpc.WithTransportCredentials(shown))...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			ctx := metadata.AppendToOutgoingContext(h.ctx, test.metadata...)
			_, err = pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("k")})
			if p.last() == nil {
				t.Fatal(err)
			}
			if got := p.last().Header.GetUsername(); got != test.want {
				t.Errorf("proposed as %q, want %q", got, test.want)
			}
			if nobody := p.last().Header.GetAuthRevision() == 0; nobody != test.nobody {
				t.Errorf("proposed without a user: %v, want %v", nobody, test.nobody)
			}
			_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte(test.want + "k")})
			if err == nil {
				t.Error("the caller could read the key of another user")
			}
		})
	}
}

// lateAuth is the Auth of a member that has not yet applied the entry which enables authentication.
type lateAuth struct {
	*fakeAuth
	enabled atomic.Bool
}

func (a *lateAuth) Enabled() bool { return a.enabled.Load() }

func TestCommandWhileAuthenticationIsEnabled(t *testing.T) {
	users := &lateAuth{fakeAuth: newFakeAuth()}
	tries := 0
	proposer := clientLog{callers: callers{auth: users}, log: proposerFunc(func(_ context.Context, r *pb.InternalRaftRequest) (any, error) {
		tries++
		users.enabled.Store(true) // applies the entry that enables authentication
		if r.GetHeader().GetUsername() == "" {
			return nil, auth.ErrUserEmpty
		}
		return r.Header.Username, nil
	})}
	asAnn := metadata.NewIncomingContext(t.Context(), metadata.Pairs("token", "ann"))
	if who, err := proposer.proposeAdmitted(asAnn, &pb.InternalRaftRequest{Put: &pb.PutRequest{}}); who != "ann" || err != nil || tries != 2 {
		t.Errorf("proposed as %v after %d tries, error %v; want ann after 2 tries", who, tries, err)
	}
	users.enabled.Store(false)
	if _, err := proposer.proposeAdmitted(t.Context(), &pb.InternalRaftRequest{Put: &pb.PutRequest{}}); !errors.Is(err, auth.ErrUserEmpty) {
		t.Errorf("without a token: got %v, want ErrUserEmpty", err)
	}
}
