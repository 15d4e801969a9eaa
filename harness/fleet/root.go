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
	offered  atomic.Pointer[Login]
	refusals atomic.Int64 // counts the calls that have failed with ErrNoPassword
}

// Login is a user with the role root, and its password.
type Login struct{ Name, Password string }

// Offer adds a login that a person has supplied. It may be meant for another cluster, so it does not replace the
// password from Learn. The zero value has no effect.
func (u *RootUser) Offer(login Login) {
	if login.Name != "" {
		u.offered.Store(&login)
	}
}

// logIn returns a token for the learned password or, if there is none or it is wrong, for the offered login.
func (u *RootUser) logIn(authenticate func(Login) (string, error)) (token string, err error) {
	isWrong := func(err error) bool { return errors.Is(rpctypes.Error(err), rpctypes.ErrAuthFailed) }
	if password := u.password.Load(); password != nil {
		if token, err := authenticate(Login{"root", *password}); !isWrong(err) { // changed unnoticed, or by a restore
			return token, err
		}
	}
	if offered := u.offered.Load(); offered != nil {
		if token, err := authenticate(*offered); !isWrong(err) {
			return token, err
		}
		u.offered.CompareAndSwap(offered, nil) // each attempt costs the member a password hash
	}
	return "", u.refuse()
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

func isDenied(err error) bool { return errors.Is(rpctypes.Error(err), rpctypes.ErrPermissionDenied) }

// ErrNoPassword means that neither Learn nor Offer has got the current password.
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
		// On a busy machine, checking the password may take longer than the call has. The token then serves the next
		// call.
		patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), loginTimeout)
		defer cancel()
		fresh, err := u.logIn(func(login Login) (string, error) {
			var response etcdpb.AuthenticateResponse
			account := &etcdpb.AuthenticateRequest{Name: login.Name, Password: login.Password}
			err := invoke(patient, etcdpb.Auth_Authenticate_FullMethodName, account, &response, conn, o...)
			return response.Token, err
		})
		if err != nil {
			return err
		}
		token.Store(&fresh)
		err = invoke(withToken(ctx), method, request, reply, conn, o...)
		if isDenied(err) { // an offered user is not root
			return u.refuse()
		}
		return err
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
