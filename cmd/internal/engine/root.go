package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// rootUser lets commands work on processes while a test has enabled authentication. They use the password that the test has given to the
// user root through a relay. It is kept only in memory.
type rootUser struct {
	password atomic.Pointer[string]
	refusals atomic.Int64 // counts the calls that have failed with errNoPassword
}

// watch returns a function that returns errNoPassword if a call has failed with it since then. A view does not say why it is empty.
func (u *rootUser) watch() (refusal func() error) {
	before := u.refusals.Load()
	return func() error {
		if u.refusals.Load() > before {
			return errNoPassword
		}
		return nil
	}
}

func (u *rootUser) refuse() error {
	u.refusals.Add(1)
	return errNoPassword
}

// learn is called for each request that has succeeded.
func (u *rootUser) learn(request any) {
	switch request.(type) {
	case *pb.AuthUserAddRequest, *pb.AuthUserChangePasswordRequest, *pb.AuthenticateRequest:
		r := request.(interface {
			GetName() string
			GetPassword() string
		})
		if r.GetName() == "root" {
			u.password.Store(new(r.GetPassword()))
		}
	}
}

// needsLogin are the errors of calls that lack a valid token of root. With TLS, the user is the name in the certificate.
var needsLogin = []error{
	rpctypes.ErrUserEmpty, rpctypes.ErrUserNotFound, rpctypes.ErrInvalidAuthToken, rpctypes.ErrAuthOldRevision, rpctypes.ErrPermissionDenied,
}

var errNoPassword = verbs.Impossible("authentication is enabled, and this command needs the current password of root; " +
	"get endpoints with the command client, and log in through them once, as in: upkeepctl --endpoints=ENDPOINTS --user=root user list")

// dialOptions returns the options for the connections to one member. They log in when the member refuses a call.
func (u *rootUser) dialOptions() []grpc.DialOption {
	var token atomic.Pointer[string]
	withToken := func(ctx context.Context) context.Context {
		if t := token.Load(); t != nil {
			return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, *t)
		}
		return ctx
	}
	unary := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) error {
		err := invoke(withToken(ctx), method, request, reply, conn, o...)
		if err == nil || !slices.ContainsFunc(needsLogin, func(refusal error) bool { return errors.Is(rpctypes.Error(err), refusal) }) {
			return err
		}
		password := u.password.Load()
		if password == nil {
			return u.refuse()
		}
		var login etcdpb.AuthenticateResponse
		credentials := &etcdpb.AuthenticateRequest{Name: "root", Password: *password}
		// On a busy machine, checking the password may take longer than the call has. The token then serves the next call.
		patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), quorumTimeout)
		defer cancel()
		switch err := invoke(patient, etcdpb.Auth_Authenticate_FullMethodName, credentials, &login, conn, o...); {
		case errors.Is(rpctypes.Error(err), rpctypes.ErrAuthFailed): // the password was changed past the relays, or by a restore
			return u.refuse()
		case err != nil:
			return err
		}
		token.Store(&login.Token)
		return invoke(withToken(ctx), method, request, reply, conn, o...)
	}
	stream := func(ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
		return open(withToken(ctx), d, conn, method, o...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}
