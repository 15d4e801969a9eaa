package rpc_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/authpb"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/api/rpc"
	"github.com/upkeep-kv/upkeep/server/budget"
	"github.com/upkeep-kv/upkeep/server/config/tlsconfig"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// addUsers adds root, and the users ann and bob. These two may use only the keys that begin with their names. The
// password of all is "right".
func (h *harness) addUsers() {
	c := pb.NewAuthClient(h.conn)
	for _, name := range []string{"root", "ann", "bob"} {
		own := &authpb.Permission{
			PermType: authpb.Permission_READWRITE, Key: []byte(name), RangeEnd: []byte(name + "~"),
		}
		must(c.UserAdd(h.ctx, &pb.AuthUserAddRequest{Name: name, Password: "right"}))(h.t)
		must(c.RoleAdd(h.ctx, &pb.AuthRoleAddRequest{Name: name}))(h.t)
		must(c.RoleGrantPermission(h.ctx, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: own}))(h.t)
		must(c.UserGrantRole(h.ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))(h.t)
	}
}

func (h *harness) enableAuth() error {
	return errOf(pb.NewAuthClient(h.conn).AuthEnable(h.ctx, &pb.AuthEnableRequest{}))
}

// startGuarded starts a member with authentication, and with the users of addUsers.
func startGuarded(t *testing.T, options ...cluster.Option) *harness {
	h := start(t, options...)
	h.addUsers()
	if err := h.enableAuth(); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *harness) login(user, password string) (*pb.AuthenticateResponse, error) {
	return pb.NewAuthClient(h.conn).Authenticate(h.ctx, &pb.AuthenticateRequest{Name: user, Password: password})
}

// token returns a new token of a user. For the user "garbage", it is invalid.
func (h *harness) token(user string) string {
	if user == "garbage" {
		return user
	}
	return must(h.login(user, "right"))(h.t).Token
}

func (h *harness) as(user string) context.Context {
	return metadata.AppendToOutgoingContext(h.ctx, "token", h.token(user))
}

// services returns the services that the member lists, by the names under which it serves them.
func (h *harness) services() map[string]protoreflect.ServiceDescriptor {
	stream := must(reflectionv1.NewServerReflectionClient(h.conn).ServerReflectionInfo(h.ctx))(h.t)
	list := &reflectionv1.ServerReflectionRequest_ListServices{}
	if err := stream.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: list}); err != nil {
		h.t.Fatal(err)
	}
	all := map[string]protoreflect.ServiceDescriptor{}
	for _, service := range must(stream.Recv())(h.t).GetListServicesResponse().Service {
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("upkeep." + service.Name))
		if err != nil {
			found = must(protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service.Name)))(h.t)
		}
		all[service.Name] = found.(protoreflect.ServiceDescriptor)
	}
	return all
}

// Each method must refuse a call without a user, at the latest during apply. This test also covers services that are
// added later.
func TestEveryMethodChecksTheUser(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		invalid := *h
		invalid.ctx = h.as("garbage")
		// AuthStatus and Authenticate need no user. LeaseKeepAlive and Watch check the user of each request.
		free := []protoreflect.Name{"AuthStatus", "Authenticate", "LeaseKeepAlive", "Watch"}
		services := 0
		for name, service := range h.services() {
			if strings.HasPrefix(name, "grpc.") {
				continue // health and reflection reveal no keys
			}
			services++
			for i := range service.Methods().Len() {
				method := service.Methods().Get(i)
				if slices.Contains(free, method.Name()) {
					continue
				}
				path := fmt.Sprintf("/%s/%s", name, method.Name())
				if sendEmpty(h, path, method.IsStreamingServer()) == nil {
					t.Errorf("%s served a call without a user", path)
				}
				// Calls with an invalid token must be refused before anything is proposed.
				before := h.entries()
				if sendEmpty(&invalid, path, method.IsStreamingServer()) == nil || h.entries() > before {
					t.Errorf("%s served a call with an invalid token", path)
				}
			}
		}
		if services < 10 {
			t.Fatalf("found only %d services", services)
		}
	})
}

// sendEmpty calls a method with an empty message, except for Txn.
func sendEmpty(h *harness, method string, stream bool) error {
	if strings.HasSuffix(method, ".KV/Txn") { // like etcd, a member executes an empty one for anybody
		compares := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("k")}}}
		return h.conn.Invoke(h.ctx, method, compares, &emptypb.Empty{})
	}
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
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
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
			return []*pb.RequestOp{rpc.RangeOp(&pb.RangeRequest{Key: []byte(key)})}
		}
		stream := func(user, key string) error {
			s, err := kv.RangeStream(h.as(user), &pb.RangeRequest{Key: []byte(key), Serializable: true})
			if err == nil {
				_, err = s.Recv()
			}
			return err
		}
		const denied = "etcdserver: permission denied"
		comparison := &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("bob")}}}
		for _, test := range []struct {
			name string
			err  error
			want string
		}{
			{"stream of own key", stream("ann", "ann"), ""},
			{"stream of another's key", stream("ann", "bob"), denied},
			{"own key", get("ann", "ann"), ""},
			{"another's key", get("ann", "bob"), denied},
			{"invalid token", get("garbage", "bob"), "etcdserver: invalid auth token"},
			{"root", get("root", "bob"), ""},
			{"transaction", readTxn("ann", &pb.TxnRequest{Success: ranged("ann")}), ""},
			{"transaction, other branch", readTxn("ann", &pb.TxnRequest{Failure: ranged("bob")}), denied},
			{"transaction, comparison", readTxn("ann", comparison), denied},
		} {
			if got := message(test.err); got != test.want {
				t.Errorf("%s: %q, want %q", test.name, got, test.want)
			}
		}
	})
}

// If permissions change while a response waits for memory, it must not be sent.
func TestUsersChangeDuringRead(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		kv, ann, root := pb.NewKVClient(h.conn), h.as("ann"), h.as("root")
		must(kv.Put(ann, &pb.PutRequest{Key: []byte("ann"), Value: make([]byte, 100_000)}))(t)
		plain := &pb.RangeRequest{Key: []byte("ann")}
		sorted := &pb.RangeRequest{Key: []byte("ann"), SortTarget: pb.RangeRequest_VALUE}
		for name, call := range map[string]func() error{
			"range":  func() error { return errOf(kv.Range(ann, plain)) },
			"stream": func() error { return firstOf(kv.RangeStream(ann, sorted)) },
			"transaction": func() error {
				return errOf(kv.Txn(ann, &pb.TxnRequest{Success: []*pb.RequestOp{rpc.RangeOp(plain)}}))
			},
		} {
			synctest.Wait()
			all := h.budget().TryReserve(budget.Client{}, h.budget().Stats().Total)
			result := make(chan error)
			go func() { result <- call() }()
			synctest.Wait()
			must(pb.NewAuthClient(h.conn).RoleAdd(root, &pb.AuthRoleAddRequest{Name: name}))(t)
			all.Release()
			if got := message(<-result); got != "etcdserver: revision of auth store is old" {
				t.Errorf("%s while users change: got %q", name, got)
			}
		}
	})
}

// A member that runs etcd exits when it applies a name that its database cannot store.
func TestLongNamesStayOutOfTheLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		c, root := pb.NewAuthClient(h.conn), h.as("root")
		name := strings.Repeat("n", schema.MaxKeyBytes+1)
		before := h.entries()
		noPassword := &authpb.UserAddOptions{NoPassword: true}
		_, userErr := c.UserAdd(root, &pb.AuthUserAddRequest{Name: name, Options: noPassword})
		_, roleErr := c.RoleAdd(root, &pb.AuthRoleAddRequest{Name: name})
		for _, err := range []error{userErr, roleErr} {
			if message(err) != "etcdserver: name of the user or role is longer than 32768 bytes" ||
				h.entries() != before {
				t.Errorf("got %v after %d proposals", err, h.entries()-before)
			}
		}
	})
}

// writer returns the user as whom a connection may write, or the error for the key of ann if there is none.
func writer(ctx context.Context, conn *grpc.ClientConn) string {
	_, ann := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("ann")})
	_, bob := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("bob")})
	switch {
	case ann == nil && bob == nil:
		return "anybody"
	case ann == nil:
		return "ann"
	case bob == nil:
		return "bob"
	}
	return message(ann)
}

func TestProposalsAreSigned(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		ann, bob := h.token("ann"), h.token("bob")
		for _, test := range []struct {
			name     string
			metadata []string
			want     string
		}{
			{"token", []string{"token", ann}, "ann"},
			{"authorization", []string{"authorization", bob}, "bob"},
			{"both keys", []string{"token", ann, "authorization", bob}, "ann"},
		} {
			if got := writer(metadata.AppendToOutgoingContext(h.ctx, test.metadata...), h.conn); got != test.want {
				t.Errorf("%s: proposed as %q, want %s", test.name, got, test.want)
			}
		}
	})
}

// The log must not contain passwords, and only root may cause a password to be hashed.
func TestPasswordsStayOutOfTheLog(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		c, ann, root := pb.NewAuthClient(h.conn), h.as("ann"), h.as("root")
		before := h.entries()
		_, err := c.UserAdd(ann, &pb.AuthUserAddRequest{Name: "x", Password: strings.Repeat("too long to hash", 10)})
		if message(err) != "etcdserver: permission denied" || h.entries() != before {
			t.Fatalf("UserAdd by ann: %v after %d proposals", err, h.entries()-before)
		}
		add := &pb.AuthUserAddRequest{Name: "newcomer", Password: "secret-1", HashedPassword: "theirs"}
		must(c.UserAdd(root, add))(t)
		must(h.login("newcomer", "secret-1"))(t)
		must(c.UserChangePassword(root, &pb.AuthUserChangePasswordRequest{Name: "newcomer", Password: "secret-2"}))(t)
		must(h.login("newcomer", "secret-2"))(t)
		log := must(os.ReadFile(h.member.LogFiles()[0]))(t)
		for text, want := range map[string]bool{"newcomer": true, "secret-": false, "theirs": false} {
			if got := bytes.Contains(log, []byte(text)); got != want {
				t.Errorf("the log contains %q: %v, want %v", text, got, want)
			}
		}
	})
}

// If users change after the password was checked, the password must be checked again.
func TestAuthenticateAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := startGuarded(t)
		c, root := pb.NewAuthClient(h.conn), h.as("root")
		for changed, want := range map[string]string{
			"bob": "", "ann": "etcdserver: authentication failed, invalid user ID or password",
		} {
			change := &pb.AuthUserChangePasswordRequest{Name: "ann", Password: "right"}
			must(c.UserChangePassword(root, change))(t)
			change = &pb.AuthUserChangePasswordRequest{Name: changed, Password: "other"}
			var resp *pb.AuthenticateResponse
			errs := h.inOrder(
				func() error { return errOf(c.UserChangePassword(root, change)) },
				func() (err error) { resp, err = h.login("ann", "right"); return err },
			)
			if errs[0] != nil || message(errs[1]) != want {
				t.Fatalf("a login of ann while the password of %s changes: %v, want %q", changed, errs, want)
			}
			ctx := metadata.AppendToOutgoingContext(h.ctx, "token", resp.GetToken())
			if want == "" && (!h.isComplete(resp.Header) || writer(ctx, h.conn) != "ann") {
				t.Errorf("the response is incomplete, or its token is invalid: %v", resp)
			}
		}
	})
}

// Without authentication, every call is allowed, and tokens are ignored.
func TestWithoutAuth(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h := start(t)
		ctx := h.as("garbage")
		must(pb.NewMaintenanceClient(h.conn).Hash(ctx, &pb.HashRequest{}))(t)
		if got := writer(ctx, h.conn); got != "anybody" {
			t.Errorf("a put: %s", got)
		}
	})
}

// startSecure starts a member with TLS and the users of addUsers. It also returns a connection whose certificate has
// the given common name. certificateUsers is the value of --client-cert-auth.
func startSecure(t *testing.T, certificateUsers bool, commonName string) (*harness, *grpc.ClientConn) {
	ca := certs.NewAuthority(t, "authority")
	member := ca.Issue(t, certs.Spec{IPs: []string{"127.0.1.1"}})
	client := func(name string) *tls.Config {
		c := ca.Client(t, ca.Issue(t, certs.Spec{CommonName: name}))
		c.ServerName = "127.0.1.1"
		return c
	}
	h := start(t, cluster.TLS(tlsconfig.Settings{
		CertFile: member.CertFile, KeyFile: member.KeyFile, TrustedCAFile: ca.CertFile,
		ClientCertAuth: certificateUsers,
	}, client("root")))
	h.conn = h.newConn(grpc.WithTransportCredentials(credentials.NewTLS(client("root"))))
	h.addUsers()
	return h, h.newConn(grpc.WithTransportCredentials(credentials.NewTLS(client(commonName))))
}

// The common name of a client certificate is the user of a call, if this is enabled and there is no token.
func TestCertificateUsers(t *testing.T) {
	const nobody = "etcdserver: user name is empty"
	for _, test := range []struct {
		name         string
		certificates bool
		subject      string
		token        string // the user whose token the calls have
		metadata     []string
		want         string
	}{
		{"certificate", true, "ann", "", nil, "ann"},
		{"token first", true, "ann", "bob", nil, "bob"},
		{"without a name", true, "", "", nil, "etcdserver: permission denied"},
		{"through the gateway", true, "ann", "", []string{"grpcgateway-accept", "*/*"}, nobody},
		{"disabled", false, "ann", "", nil, nobody},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				h, conn := startSecure(t, test.certificates, test.subject)
				if err := h.enableAuth(); err != nil {
					t.Fatal(err)
				}
				ctx := h.ctx
				if test.token != "" {
					ctx = h.as(test.token)
				}
				ctx = metadata.AppendToOutgoingContext(ctx, test.metadata...)
				if got := writer(ctx, conn); got != test.want {
					t.Errorf("proposed as %q, want %q", got, test.want)
				}
				if errOf(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("root")})) == nil {
					t.Error("the caller could read the key of another user")
				}
			})
		})
	}
}

// A command that follows the one that enables authentication in the log is proposed again, with the name of its caller.
func TestCommandWhileAuthenticationIsEnabled(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		h, conn := startSecure(t, true, "ann")
		must(pb.NewKVClient(conn).Range(h.ctx, &pb.RangeRequest{Key: []byte("ann")}))(t) // connects
		put := func(ctx context.Context) func() error {
			return func() error { return errOf(pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("ann")})) }
		}
		withoutUser := metadata.AppendToOutgoingContext(h.ctx, "grpcgateway-accept", "*/*")
		errs := h.inOrder(h.enableAuth, put(h.ctx), put(withoutUser))
		if errs[0] != nil || errs[1] != nil || message(errs[2]) != "etcdserver: user name is empty" {
			t.Errorf("enabling, a put of ann, and a put without a user: %v", errs)
		}
	})
}
