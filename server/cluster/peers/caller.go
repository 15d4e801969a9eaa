package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// EtcdCaller calls members that run etcd. All fields are required.
type EtcdCaller struct {
	// Secure performs the TLS handshake with the server of a client URL, and verifies the server's identity.
	Secure func(ctx context.Context, conn net.Conn, server *url.URL) (net.Conn, error)
	// Token returns a token for a user with the role root, or "" while authentication is off. refused is a token that a member has
	// rejected, for example after a restart. In the first call it is "".
	Token func(ctx context.Context, refused string) (string, error)
}

// Figures returns the sizes and the progress of a member. If the member is not fit for maintenance, Unhealthy contains the reason. Values
// that etcd does not report are omitted: Quota is 0 for versions before 3.6, and DiskFree is negative.
func (c *EtcdCaller) Figures(ctx context.Context, m membership.Member) *schedulepb.Figures {
	conn, err := c.connect(ctx, m)
	if err != nil {
		return &schedulepb.Figures{Unhealthy: unusable(ctx, err)}
	}
	defer conn.Close()
	_, s, err := c.look(ctx, conn, m)
	if err != nil {
		return &schedulepb.Figures{Unhealthy: unusable(ctx, err)}
	}
	return figures(s)
}

// Defragment defragments the database of a member, and returns the sizes of the file before and after. etcd serves no requests in the
// meantime. The defragmentation continues even if ctx ends.
func (c *EtcdCaller) Defragment(ctx context.Context, m membership.Member) (before, after int64, err error) {
	conn, err := c.connect(ctx, m)
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close()
	authorized, s, err := c.look(ctx, conn, m)
	if err != nil {
		return 0, 0, err
	}
	if _, err := pb.NewMaintenanceClient(conn).Defragment(authorized, &pb.DefragmentRequest{}); err != nil {
		return 0, 0, err
	}
	before = s.DbSize
	if _, s, err = c.look(ctx, conn, m); err != nil {
		return 0, 0, err
	}
	return before, s.DbSize, nil
}

// unusable returns the text for Figures.Unhealthy. The text contains no numbers that change from call to call, because each new text may be
// recorded as an event.
func unusable(ctx context.Context, err error) string {
	if ctx.Err() != nil || status.Code(err) == codes.DeadlineExceeded {
		return "does not answer its clients, as during a defragmentation"
	}
	return fmt.Sprintf("cannot be maintained through its client URL (%s); %s does it with your credentials",
		status.Convert(err).Message(), cmdline.Ctl("defrag --cluster"))
}

// look returns the status of a member, after checking that it serves reads. It also returns ctx with a token that the member accepts.
func (c *EtcdCaller) look(
	ctx context.Context, conn connection, m membership.Member,
) (context.Context, *pb.StatusResponse, error) {
	token, err := c.Token(ctx, "")
	if err != nil {
		return nil, nil, err
	}
	s, err := lookWith(sending(ctx, token), conn, m)
	if token != "" && isRefusal(err) {
		if token, err = c.Token(ctx, token); err != nil {
			return nil, nil, err
		}
		s, err = lookWith(sending(ctx, token), conn, m)
	}
	return sending(ctx, token), s, err
}

func sending(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "token", token)
}

// isRefusal reports whether a member has rejected the token. A member does so if it no longer knows the token, or if users or roles have
// changed since the token was signed.
func isRefusal(err error) bool {
	return status.Code(err) == codes.Unauthenticated || strings.Contains(status.Convert(err).Message(), "revision of auth store is old")
}

func lookWith(ctx context.Context, conn connection, m membership.Member) (*pb.StatusResponse, error) {
	s, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return nil, err
	}
	if id := s.GetHeader().GetMemberId(); id != m.ID {
		return nil, fmt.Errorf("the URL leads to member %x", id)
	}
	for _, text := range s.Errors {
		if !isAlarm(text) {
			return nil, errors.New(text)
		}
	}
	_, err = pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte{0}, Serializable: true, CountOnly: true})
	return s, err
}

// isAlarm reports whether an error in a status is a raised alarm. Alarms of all members are replicated, so the leader already knows them.
func isAlarm(text string) bool { return strings.Contains(text, "alarm:") }

func figures(s *pb.StatusResponse) *schedulepb.Figures {
	f := &schedulepb.Figures{
		File: s.DbSize, InUse: s.DbSizeInUse, Quota: s.DbSizeQuota, DiskFree: -1,
		Applied: s.RaftAppliedIndex, Commit: s.RaftIndex, Revision: s.Header.Revision,
	}
	if s.IsLearner {
		// Learners that run etcd refuse to be defragmented. Report the whole file as in use, so that no defragmentation is planned.
		f.InUse = f.File
	}
	return f
}
