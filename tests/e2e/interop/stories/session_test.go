package stories

import (
	"cmp"
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// This file has the actions of etcd's Go client, which renews its lease, repeats calls and logs in by itself.

// lockName is the name of the only lock or election.
const lockName = "lock"

// holder is a session that has taken the lock, or has won the election.
type holder struct {
	*concurrency.Session
	release func(context.Context) error
}

func (c client) connect(endpoint string) (*clientv3.Client, error) {
	real, err := clientv3.New(clientv3.Config{
		Endpoints: []string{endpoint}, Context: c.Context, DialTimeout: patience, Logger: zap.NewNop(),
		Username: c.user, Password: c.user,
	})
	if err == nil {
		context.AfterFunc(c.Context, func() { real.Close() })
	}
	return real, err
}

// hold takes a "mutex" or wins an "election", with a TTL. The client renews through the member of the step. With
// "roaming", it also knows the other members.
func (c client) hold(args []string) (string, error) {
	ctx, cancel := context.WithTimeout(c.Context, c.Patience)
	defer cancel()
	real, err := c.connect(c.Address)
	if err != nil {
		return "", err
	}
	granted, err := real.Grant(ctx, number(args[1]))
	if err != nil {
		return "", err
	}
	renewed, err := real.KeepAlive(c.Context, granted.ID)
	if err != nil {
		return "", err
	}
	<-renewed
	session, err := concurrency.NewSession(real, concurrency.WithLease(granted.ID))
	if err != nil {
		return "", err
	}
	if len(args) > 2 {
		endpoints := c.endpoints()
		real.SetEndpoints(endpoints...)
		for reached := map[uint64]bool{}; len(reached) < len(endpoints); {
			r, err := real.Get(ctx, lockName)
			if err != nil {
				return "", err
			}
			reached[r.Header.MemberId] = true
		}
	}
	if args[0] == "election" {
		e := concurrency.NewElection(session, lockName)
		c.holder = &holder{session, e.Resign}
		return "", e.Campaign(ctx, "leader")
	}
	m := concurrency.NewMutex(session, lockName)
	c.holder = &holder{session, m.Unlock}
	return "", m.Lock(ctx)
}

// held fails unless the lock exists, and its holder still has its session.
func (c client) held([]string) (string, error) {
	var r pb.RangeResponse
	request := &pb.RangeRequest{Key: []byte(lockName + "/"), RangeEnd: []byte(lockName + "0")}
	if err := c.Call("KV/Range", request, &r); err != nil || c.holder == nil {
		return "no holder", err
	}
	notice := scenario.Moment / 5
	if r.Count == 0 {
		notice = patience
	}
	select {
	case <-c.holder.Done():
		return "", scenario.Refusal(fmt.Sprint("the session has ended; keys: ", r.Count))
	case <-time.After(notice):
		return fmt.Sprint("the session continues; keys: ", r.Count), nil
	}
}

// release gives up the lock, and ends the client.
func (c client) release([]string) (string, error) {
	if c.holder == nil {
		return "no holder", nil
	}
	defer func() { c.holder.Client().Close(); c.holder = nil }()
	ctx, cancel := context.WithTimeout(c.Context, max(c.Patience, 2*patience)) // gRPC may still back off
	defer cancel()
	return "", c.holder.release(ctx)
}

// protect enables authentication. The user app may write all keys, and guest none. Each password is the user's name.
func (c client) protect([]string) (string, error) {
	ctx, cancel := context.WithTimeout(c.Context, c.Patience)
	defer cancel()
	real, err := c.connect(c.Endpoint(1)) // commands learn the password from the relay
	if err != nil {
		return "", err
	}
	defer real.Close()
	try := func(_ any, failure error) { err = cmp.Or(err, failure) }
	for _, name := range []string{"root", "app", "guest"} {
		try(real.UserAdd(ctx, name, name))
		try(real.RoleAdd(ctx, name))
		try(real.UserGrantRole(ctx, name, name))
	}
	try(real.RoleGrantPermission(ctx, "app", "a", "z", clientv3.PermissionType(clientv3.PermReadWrite)))
	try(real.AuthEnable(ctx))
	return "", err
}

// login sets the user of the following steps.
func (c client) login(args []string) (string, error) {
	var r pb.AuthenticateResponse
	err := c.Call("Auth/Authenticate", &pb.AuthenticateRequest{Name: args[0], Password: args[0]}, &r)
	c.user = args[0]
	c.token = r.Token
	return "", err
}

// forbid takes all permissions from the user app.
func (c client) forbid([]string) (string, error) {
	return "", c.Call("Auth/RoleDelete", &pb.AuthRoleDeleteRequest{Role: "app"}, &pb.AuthRoleDeleteResponse{})
}
