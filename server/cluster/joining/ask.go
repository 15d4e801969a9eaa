package joining

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/proto/peerpb"
	"github.com/upkeep-kv/upkeep/raftnode/transport"
)

// ErrForeign means that the other side does not know these questions.
var ErrForeign = errors.New("this machine runs etcd, or a release of Upkeep without --join")

// ErrOtherSecret means that the two machines do not have the same secret.
var ErrOtherSecret = errors.New("the secret is wrong or missing: start all machines with the same --join-token-file")

var (
	errUnproven = status.Error(codes.PermissionDenied, ErrOtherSecret.Error())
	errNameless = errors.New("the other machine does not say what it is")
)

// Asker asks other machines.
type Asker struct {
	Transport *transport.Transport
	Secret    Secret
}

// Ask sends a question to a peer URL.
func (a Asker) Ask(ctx context.Context, to string, q *peerpb.JoiningQuestion) (*peerpb.JoiningAnswer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := a.Transport.DialURLs([]string{to})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	u, err := url.Parse(to)
	if err != nil {
		return nil, err
	}
	q.Called = u.Host
	answer, err := a.exchange(ctx, conn.ClientConn, q)
	switch status.Code(err) {
	case codes.Unimplemented:
		return nil, ErrForeign
	case codes.PermissionDenied:
		return nil, ErrOtherSecret
	case codes.Unavailable, codes.DeadlineExceeded:
		return nil, errors.New(shorten(status.Convert(err).Message()))
	}
	return answer, err
}

// shorten removes gRPC's part of the message for a failed connection.
func shorten(message string) string {
	if _, cause, found := strings.Cut(message, "Error while dialing: "); found {
		return strings.TrimSuffix(cause, `"`)
	}
	return message
}

func (a Asker) exchange(ctx context.Context, conn grpc.ClientConnInterface, q *peerpb.JoiningQuestion) (*peerpb.JoiningAnswer, error) {
	stream, err := peerpb.NewJoiningClient(conn).Ask(ctx)
	if err != nil {
		return nil, err
	}
	begin, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	content, err := q.MarshalVT()
	if err != nil {
		return nil, err
	}
	own := newChallenge()
	err = stream.Send(&peerpb.JoiningMessage{
		Challenge: own, Content: content, Proof: a.Secret.prove(callerSide, begin.Challenge, own, content),
	})
	if err != nil {
		return nil, err
	}
	m, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	if !a.Secret.accepts(m.Proof, calledSide, begin.Challenge, own, m.Content) {
		return nil, ErrOtherSecret
	}
	answer := &peerpb.JoiningAnswer{}
	if err := answer.UnmarshalVT(m.Content); err != nil {
		return nil, err
	}
	if answer.From == nil {
		return nil, errNameless
	}
	return answer, nil
}

// Service answers the questions of other machines. It implements peerpb.JoiningServer.
type Service struct {
	peerpb.UnimplementedJoiningServer
	Secret Secret
	// Answer returns the answer to a question. host is the host from which it has come.
	Answer func(ctx context.Context, host string, q *peerpb.JoiningQuestion) *peerpb.JoiningAnswer
	// Proved, if not nil, is called when a member has proved the secret.
	Proved func(member uint64, host string)
	Logger *zap.Logger

	strangers NamedHosts
}

// questionTimeout is how long a caller may take to send its question.
const questionTimeout = 10 * time.Second

// Ask implements peerpb.JoiningServer.
func (s *Service) Ask(stream grpc.BidiStreamingServer[peerpb.JoiningMessage, peerpb.JoiningMessage]) error {
	own := newChallenge()
	if err := stream.Send(&peerpb.JoiningMessage{Challenge: own}); err != nil {
		return err
	}
	m, err := receive(stream)
	if err != nil {
		return err
	}
	host := hostOf(stream.Context())
	if !s.Secret.accepts(m.Proof, callerSide, own, m.Challenge, m.Content) {
		if s.strangers.IsNew(host) {
			s.Logger.Warn("refused a machine that does not know the secret in --join-token-file", zap.String("from", host))
		}
		return errUnproven
	}
	q := &peerpb.JoiningQuestion{}
	err = q.UnmarshalVT(m.Content)
	if err == nil && q.From == nil {
		err = errNameless
	}
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if s.Secret != nil && s.Proved != nil && q.From.MemberId != 0 {
		s.Proved(q.From.MemberId, host)
	}
	answer := s.Answer(stream.Context(), host, q)
	answer.YourHost = host
	content, err := answer.MarshalVT()
	if err != nil {
		return err
	}
	return stream.Send(&peerpb.JoiningMessage{Content: content, Proof: s.Secret.prove(calledSide, own, m.Challenge, content)})
}

// receive returns the question, or an error if it does not arrive in time.
func receive(stream grpc.BidiStreamingServer[peerpb.JoiningMessage, peerpb.JoiningMessage]) (*peerpb.JoiningMessage, error) {
	type received struct {
		m   *peerpb.JoiningMessage
		err error
	}
	arrived := make(chan received, 1)
	go func() { // ends with the stream, when Ask returns
		m, err := stream.Recv()
		arrived <- received{m, err}
	}()
	timeout := time.NewTimer(questionTimeout)
	defer timeout.Stop()
	select {
	case r := <-arrived:
		return r.m, r.err
	case <-timeout.C:
		return nil, status.Error(codes.DeadlineExceeded, "no question has arrived")
	}
}

// hostOf returns the host from which a call has come. It is empty for a Unix socket.
func hostOf(ctx context.Context) string {
	from, ok := peer.FromContext(ctx)
	if !ok {
		return ""
	}
	host, _, err := net.SplitHostPort(from.Addr.String())
	if err != nil {
		return ""
	}
	host, _, _ = strings.Cut(host, "%") // the zone of an IPv6 address is valid only on this machine
	if ip := net.ParseIP(host); ip != nil {
		return ip.String() // ::ffff:10.0.0.1 becomes 10.0.0.1
	}
	return host
}

// A host is named in the log once per namedInterval. At most mostNamed hosts are remembered.
const (
	namedInterval = time.Minute
	mostNamed     = 100
)

// NamedHosts remembers which hosts the log has named.
type NamedHosts struct {
	mu struct {
		sync.Mutex
		named map[string]time.Time
	}
}

// IsNew reports whether the log should name a host, and remembers that it does.
func (r *NamedHosts) IsNew(host string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, found := r.mu.named[host]; found && time.Since(last) < namedInterval {
		return false
	}
	if r.mu.named == nil || len(r.mu.named) >= mostNamed {
		r.mu.named = map[string]time.Time{}
	}
	r.mu.named[host] = time.Now()
	return true
}
