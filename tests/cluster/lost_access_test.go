package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/upkeeppb"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/tests/cluster"
	"github.com/upkeep-kv/upkeep/tests/virtual"
)

// The tests in this file try every method that a member serves, with each kind of token and each way of losing access.

// lossesOfAccess take the access of the user ann, who has the role root.
var lossesOfAccess = map[string]func(a *administered){
	"new password": func(a *administered) { a.do(a.root.UserChangePassword(ctx, "ann", "new")) },
	"deleted":      func(a *administered) { a.do(a.root.UserDelete(ctx, "ann")) },
	"deleted and added again": func(a *administered) {
		a.do(a.root.UserDelete(ctx, "ann"))
		a.addRoot("ann")
	},
	revokedRole: func(a *administered) { a.do(a.root.UserRevokeRole(ctx, "ann", "root")) },
}

const revokedRole = "revoked role"

var (
	// openMethods need no user. The services of gRPC itself need none either.
	openMethods = []string{"Authenticate", "AuthStatus"}
	// methodsOfAnyUser need no role, with the requests of this test.
	methodsOfAnyUser = []string{
		"LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases", "MemberList", "Alarm",
		"Status", "Times",
	}
)

// validRequests has a request for each method whose empty request is invalid, or names no keys.
var validRequests = map[string]string{
	"Range": `key: "k"`, "Put": `key: "k"`, "DeleteRange": `key: "k"`, "Txn": `compare {key: "k"}`,
	"RangeStream": `key: "large/" range_end: "large0"`, "Watch": `create_request {key: "e/1"}`,
	"Lock": `name: "l"`, "Unlock": `key: "k"`, "Campaign": `name: "l"`, "Leader": `name: "e"`, "Observe": `name: "e"`,
	"Proclaim": `leader {key: "k"}`, "Resign": `leader {key: "k"}`, "MemberAdd": `peerURLs: "http://m9:2380"`,
	"UserGet": `name: "root"`, "RoleGet": `role: "other"`, "RoleGrantPermission": `perm {key: "k"}`,
	"Follow": `after_event: 1`, "Restore": `confirm: "0"`,
}

// administered is a member with authentication, and a connection with a token of ann.
type administered struct {
	t       *testing.T
	member  *cluster.Member
	root    *clientv3.Client
	conn    *grpc.ClientConn
	asAnn   context.Context
	methods []servedMethod
}

type servedMethod struct {
	protoreflect.MethodDescriptor
	path string
}

func (m servedMethod) name() string { return path.Base(m.path) }

func (a *administered) do(_ any, err error) {
	a.t.Helper()
	must(a.t, err)
}

func (a *administered) addRoot(name string) {
	a.do(a.root.UserAdd(ctx, name, "old"))
	a.do(a.root.UserGrantRole(ctx, name, "root"))
}

// withEachToken runs a test with simple tokens and with JWTs.
func withEachToken(t *testing.T, name string, test func(*testing.T, *administered)) {
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("between the members"), 0o600))
	for kind, options := range map[string]string{"simple": "", "jwt": ",sign-method=HS256,ttl=1h,priv-key=" + secret} {
		t.Run(kind+"/"+name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { test(t, administer(t, kind+options)) })
		})
	}
}

func administer(t *testing.T, tokens string) *administered {
	c := cluster.Start(t, cluster.Members(1), cluster.Configure(func(cfg *config.Config) {
		cfg.AuthToken, cfg.BcryptCost = tokens, 4
	}))
	c.Put("e/1", "")
	for i := range 160 { // several pieces more than the window of a stream
		c.Put(fmt.Sprint("large/", i), strings.Repeat("v", 8_000))
	}
	a := &administered{t: t, member: c.Member(0), root: c.Client()}
	a.addRoot("root")
	a.addRoot("ann")
	a.do(a.root.AuthEnable(ctx))
	var err error
	a.root, err = withUsers{Cluster: c, t: t}.logIn("root", "old")
	must(t, err)
	login, err := a.root.Authenticate(ctx, "ann", "old")
	must(t, err)
	a.asAnn = metadata.AppendToOutgoingContext(t.Context(), "token", login.Token)
	a.conn, err = grpc.NewClient("passthrough:///"+a.member.Host+":2379", // not etcd's Go client
		grpc.WithContextDialer(c.Network().Host("ann").Dial), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	must(t, err)
	t.Cleanup(func() { a.conn.Close() })
	a.do(pb.NewAuthClient(a.conn).UserList(a.asAnn, &pb.AuthUserListRequest{}))
	a.listMethods()
	return a
}

// listMethods asks the member for its services, and keeps the methods that need a user.
func (a *administered) listMethods() {
	stream, err := reflectionpb.NewServerReflectionClient(a.conn).ServerReflectionInfo(a.t.Context())
	must(a.t, err)
	list := &reflectionpb.ServerReflectionRequest_ListServices{}
	must(a.t, stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: list}))
	resp, err := stream.Recv()
	must(a.t, errors.Join(err, stream.CloseSend()))
	for _, service := range resp.GetListServicesResponse().GetService() {
		if strings.HasPrefix(service.Name, "grpc.") {
			continue
		}
		ownName := "upkeep." + strings.TrimPrefix(service.Name, "upkeep.")
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(ownName))
		must(a.t, err)
		methods := found.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			if m := methods.Get(i); !slices.Contains(openMethods, string(m.Name())) {
				a.methods = append(a.methods, servedMethod{m, fmt.Sprintf("/%s/%s", service.Name, m.Name())})
			}
		}
	}
	if len(a.methods) < 100 {
		a.t.Fatalf("the member has listed only %d methods", len(a.methods))
	}
}

// annsCall is a call of any method with the token of ann.
type annsCall struct {
	servedMethod
	stream grpc.ClientStream
}

func (a *administered) open(m servedMethod) annsCall {
	ctx, cancel := context.WithTimeout(a.asAnn, time.Minute)
	a.t.Cleanup(cancel)
	kind := &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: m.IsStreamingServer()}
	stream, err := a.conn.NewStream(ctx, kind, m.path)
	must(a.t, err)
	return annsCall{m, stream}
}

func (c annsCall) send(t *testing.T) {
	request := dynamicpb.NewMessage(c.Input())
	must(t, prototext.Unmarshal([]byte(validRequests[c.name()]), request))
	_ = c.stream.SendMsg(request) // receive returns the error
}

// receive waits for a response. It also returns an error if the response cancels a watcher.
func (c annsCall) receive() error {
	response := dynamicpb.NewMessage(c.Output())
	if err := c.stream.RecvMsg(response); err != nil {
		return err
	}
	if reason := c.Output().Fields().ByName("cancel_reason"); reason != nil && response.Has(reason) {
		return errors.New(response.Get(reason).String())
	}
	return nil
}

// survives reports whether ann may still call the method after a loss of access.
func (m servedMethod) survives(loss string) bool {
	return loss == revokedRole && slices.Contains(methodsOfAnyUser, m.name()) && !strings.Contains(m.path, ".Upkeep/")
}

func (c annsCall) expectRefusal(t *testing.T, loss string, err error) {
	t.Helper()
	if c.survives(loss) {
		return
	}
	says := func(text string) bool { return err != nil && strings.Contains(err.Error(), text) }
	refusals := []string{"invalid auth token", "revision of auth store is old", "permission denied", "observe closed"}
	if !slices.ContainsFunc(refusals, says) {
		t.Errorf("%s: %v, want a refusal", c.path, err)
	}
}

func TestLostAccessRefusesEveryMethod(t *testing.T) {
	for loss, lose := range lossesOfAccess {
		withEachToken(t, loss, func(t *testing.T, a *administered) {
			lose(a)
			for range 2 { // a member that has restarted does not know when the user has changed
				for _, m := range a.methods {
					call := a.open(m)
					call.send(t)
					call.expectRefusal(t, loss, call.receive())
				}
				a.member.Restart()
			}
		})
	}
}

// A stream is opened while the token is valid, and gets its request later.
func TestLostAccessRefusesLateRequests(t *testing.T) {
	for loss, lose := range lossesOfAccess {
		withEachToken(t, loss, func(t *testing.T, a *administered) {
			var calls []annsCall
			for _, m := range a.methods {
				if m.IsStreamingServer() {
					calls = append(calls, a.open(m))
				}
			}
			time.Sleep(time.Second)
			lose(a)
			for _, call := range calls {
				call.send(t)
				call.expectRefusal(t, loss, call.receive())
			}
		})
	}
}

// startStreams starts each stream that lasts. Usage and Progress end at once on a small and idle member.
func (a *administered) startStreams() (calls []annsCall) {
	a.provokeEvents()
	for _, m := range a.methods {
		if !m.IsStreamingServer() || m.name() == "Usage" || m.name() == "Progress" {
			continue
		}
		call := a.open(m)
		call.send(a.t)
		if m.name() != "Restore" { // which waits for the snapshot
			must(a.t, call.receive())
		}
		calls = append(calls, call)
	}
	time.Sleep(time.Second)
	return calls
}

// provokeEvents gives the streams that wait something to send.
func (a *administered) provokeEvents() {
	a.do(a.root.Put(ctx, "e/1", "secret"))
	maintenance := upkeeppb.NewUpkeepClient(a.root.ActiveConnection())
	a.do(maintenance.Pause(ctx, &upkeeppb.PauseRequest{}))
	a.do(maintenance.Resume(ctx, &upkeeppb.ResumeRequest{}))
}

// drain returns the error that ends a stream. It first sends the next request, if the stream awaits one.
func (c annsCall) drain(t *testing.T) (err error) {
	if c.IsStreamingClient() && c.name() != "Watch" {
		c.send(t)
	}
	for err == nil {
		err = c.receive()
	}
	return err
}

func TestLostAccessEndsEveryStream(t *testing.T) {
	for loss, lose := range lossesOfAccess {
		withEachToken(t, loss, func(t *testing.T, a *administered) {
			calls := a.startStreams()
			lose(a)
			a.provokeEvents()
			for _, call := range calls {
				if !call.survives(loss) { // it would never end
					call.expectRefusal(t, loss, call.drain(t))
				}
			}
		})
	}
}

func TestAccessOutlastsChangesOfOthers(t *testing.T) {
	withEachToken(t, "another user", func(t *testing.T, a *administered) {
		calls := a.startStreams()
		a.addRoot("bob")
		a.do(a.root.UserChangePassword(ctx, "bob", "new"))
		a.do(a.root.UserDelete(ctx, "bob"))
		a.do(pb.NewAuthClient(a.conn).UserList(a.asAnn, &pb.AuthUserListRequest{}))
		for _, call := range calls {
			if call.name() != "Snapshot" && call.name() != "RangeStream" {
				continue
			}
			if err := call.drain(t); err != io.EOF {
				t.Errorf("%s: %v, want its end", call.path, err)
			}
		}
	})
}
