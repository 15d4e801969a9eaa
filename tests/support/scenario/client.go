package scenario

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Client makes the calls of one probe. Each call has a new connection, and is never repeated.
type Client struct {
	*Session
	// Context ends with the session, or when the script closes the line.
	Context context.Context
	// Member is the number of the member that receives the calls at Address.
	Member  int
	Address string
	Token   string
	// JSON and Briefly are set if the probe has these words.
	JSON, Briefly bool
	// Expected is the expected output, or "" if it is unknown.
	Expected string
	// Patience is how long the client waits for an answer, in real time.
	Patience time.Duration
	// Timeout, unless it is 0, is the timeout that Call sends to the member in place of Patience.
	Timeout time.Duration

	step Step
}

func (s *Session) client(ctx context.Context, member int) Client {
	return Client{Session: s, Context: ctx, Member: member, Address: s.Endpoint(member), Patience: Long}
}

// announcing is a context that tells the member of a timeout, regardless of when it ends itself.
type announcing struct {
	context.Context
	timeout time.Duration
}

func (a announcing) Deadline() (time.Time, bool) { return time.Now().Add(a.timeout), true }

// Call sends a request, and reads the first response. The method is named like "KV/Put".
func (c Client) Call(method string, request, response proto.Message) error {
	deadline := time.Now().Add(c.Patience)
	ctx, cancel := context.WithDeadline(c.Context, deadline)
	defer cancel()
	if c.Timeout > 0 && !c.JSON {
		ctx = announcing{ctx, c.Timeout}
	}
	stream, err := c.open(ctx, method, request)
	if err != nil {
		return err
	}
	err = stream.RecvMsg(response)
	// A member gives up at the same deadline, and its error can arrive before the client's timer fires.
	if err != nil && !time.Now().Before(deadline) {
		return context.DeadlineExceeded
	}
	return err
}

// Stream is a call that can have further messages.
type Stream interface {
	SendMsg(request any) error
	RecvMsg(response any) error
}

// Begin is like Call, but the call lasts until end is called or the session ends.
func (c Client) Begin(method string, request, response proto.Message) (_ Stream, end func(), err error) {
	ctx, cancel := context.WithCancel(c.Context)
	defer time.AfterFunc(c.Patience, cancel).Stop()
	stream, err := c.open(ctx, method, request)
	if err != nil {
		return nil, cancel, err
	}
	return stream, cancel, stream.RecvMsg(response)
}

// open sends a request. The connection lasts until ctx ends.
func (c Client) open(ctx context.Context, method string, request proto.Message) (Stream, error) {
	if c.JSON {
		return c.openJSON(ctx, method, request)
	}
	if c.Token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", c.Token)
	}
	// With a small window, a member soon notices a client that does not read.
	conn, err := grpc.NewClient("passthrough:///"+c.Address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithNoProxy())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	kind := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == watchMethod}
	stream, err := conn.NewStream(ctx, kind, "/"+apiOf(method).name+"."+method)
	if err != nil {
		return nil, err
	}
	_ = stream.SendMsg(request) // RecvMsg returns the error
	return stream, nil
}

// Refusal is a failure that is shown with exactly this text.
type Refusal string

func (r Refusal) Error() string { return string(r) }

var connectionLost = regexp.MustCompile(`connection (error|reset|refused)|EOF|broken pipe|closed|transport|write tcp`)

// Describe returns the output of a line that has failed.
func Describe(err error) string {
	s := status.Convert(err)
	switch {
	case errors.As(err, new(Refusal)):
		return Failed + err.Error()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled),
		s.Code() == codes.DeadlineExceeded, s.Code() == codes.Canceled:
		return NoAnswer
	case connectionLost.MatchString(s.Message()):
		return NoConnection
	}
	// The guess at the cause of a timeout depends on which member has won the election.
	text, _, _ := strings.Cut(s.Message(), ", possibly due to")
	return fmt.Sprintf("%s%v: %s", Failed, s.Code(), text)
}
