package fleet

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	etcdpb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

const loginTimeout = 10 * time.Second

// RootUser lets a fleet work on processes that have authentication enabled. The password is kept only in memory.
type RootUser struct {
	password atomic.Pointer[string]
	refusals atomic.Int64 // counts the calls that have failed with ErrNoPassword
}

// Watch returns a function that returns ErrNoPassword if a call has failed with it since then. A view does not say why
// it is empty.
func (u *RootUser) Watch() (refusal func() error) {
	before := u.refusals.Load()
	return func() error {
		if u.refusals.Load() > before {
			return ErrNoPassword
		}
		return nil
	}
}

func (u *RootUser) refuse() error {
	u.refusals.Add(1)
	return ErrNoPassword
}

// Learn is called for each request that has succeeded.
func (u *RootUser) Learn(request any) {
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

// loginErrors are the errors of calls that lack a valid token of root. With TLS, the user is the name in the
// certificate.
var loginErrors = []error{
	rpctypes.ErrUserEmpty, rpctypes.ErrUserNotFound, rpctypes.ErrInvalidAuthToken,
	rpctypes.ErrAuthOldRevision, rpctypes.ErrPermissionDenied,
}

// NeedsLogin reports whether a call has failed for lack of a valid token.
func NeedsLogin(err error) bool { return slices.Contains(loginErrors, rpctypes.Error(err)) }

// ErrNoPassword means that Learn has not seen the current password.
var ErrNoPassword = errors.New("authentication is enabled, and this command needs the current password of root")

// DialOptions returns the options for the connections to one member. They log in when the member refuses a call.
func (u *RootUser) DialOptions() []grpc.DialOption {
	var token atomic.Pointer[string]
	withToken := func(ctx context.Context) context.Context {
		if t := token.Load(); t != nil {
			return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, *t)
		}
		return ctx
	}
	unary := func(
		ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
		invoke grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		err := invoke(withToken(ctx), method, request, reply, conn, o...)
		if !NeedsLogin(err) {
			return err
		}
		password := u.password.Load()
		if password == nil {
			return u.refuse()
		}
		var login etcdpb.AuthenticateResponse
		account := &etcdpb.AuthenticateRequest{Name: "root", Password: *password}
		// On a busy machine, checking the password may take longer than the call has. The token then serves the next
		// call.
		patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginTimeout)
		defer cancel()
		switch err := invoke(patient, etcdpb.Auth_Authenticate_FullMethodName, account, &login, conn, o...); {
		case errors.Is(rpctypes.Error(err), rpctypes.ErrAuthFailed): // changed unnoticed, or by a restore
			return u.refuse()
		case err != nil:
			return err
		}
		token.Store(&login.Token)
		return invoke(withToken(ctx), method, request, reply, conn, o...)
	}
	stream := func(
		ctx context.Context, d *grpc.StreamDesc, conn *grpc.ClientConn,
		method string, open grpc.Streamer, o ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		// A stream is refused only at its first message, when it is too late to log in. So a read goes first.
		read := &etcdpb.RangeRequest{Key: []byte{0}, Serializable: true, CountOnly: true}
		if _, err := etcdpb.NewKVClient(conn).Range(ctx, read); errors.Is(err, ErrNoPassword) {
			return nil, err
		}
		return open(withToken(ctx), d, conn, method, o...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}
