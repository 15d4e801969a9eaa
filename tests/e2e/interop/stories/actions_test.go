package stories

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/tests/support/scenario"
)

// action is a probe of the stories: the work of a client in one step. It returns what the client has seen.
type action func(c client, args []string) (string, error)

// lease is the ID of the only lease.
const lease = 7

// Clients read and watch the keys from firstKey to endOfKeys. Keys that only take space begin with "x".
var firstKey, endOfKeys = []byte("k/"), []byte("k0")

func key(name string) []byte { return []byte("k/" + name) }

var actions = map[string]action{
	"put": func(c client, args []string) (string, error) {
		return c.put(&pb.PutRequest{Key: key(args[0]), Value: []byte(args[1])})
	},
	"attach": func(c client, _ []string) (string, error) {
		return c.put(&pb.PutRequest{Key: key("leased"), Lease: lease})
	},
	"delete": func(c client, args []string) (string, error) {
		var r pb.DeleteRangeResponse
		err := c.Call("KV/DeleteRange", &pb.DeleteRangeRequest{Key: key(args[0])}, &r)
		return fmt.Sprint("deleted ", r.Deleted), err
	},
	"create": func(c client, args []string) (string, error) {
		var r pb.TxnResponse
		err := c.Call("KV/Txn", &pb.TxnRequest{
			Compare: []*pb.Compare{{Key: key(args[0]), TargetUnion: &pb.Compare_Version{}}},
			Success: []*pb.RequestOp{putOp(key(args[0]), []byte(args[1]))},
		}, &r)
		return fmt.Sprint("created: ", r.Succeeded), err
	},
	"get":  func(c client, _ []string) (string, error) { return c.get(&pb.RangeRequest{}) },
	"peek": func(c client, _ []string) (string, error) { return c.get(&pb.RangeRequest{Serializable: true}) },
	"past": func(c client, _ []string) (string, error) { return c.get(&pb.RangeRequest{Revision: 1}) },

	"grant": func(c client, args []string) (string, error) {
		var r pb.LeaseGrantResponse
		err := c.Call("Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: lease, TTL: number(args[0])}, &r)
		return fmt.Sprint("TTL ", r.TTL), err
	},
	"revoke": func(c client, _ []string) (string, error) {
		return "", c.Call("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: lease}, &pb.LeaseRevokeResponse{})
	},
	"renew": func(c client, _ []string) (string, error) {
		var r pb.LeaseKeepAliveResponse
		err := c.Call("Lease/LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: lease}, &r)
		return fmt.Sprint("TTL ", r.TTL), err
	},
	"ttl": func(c client, _ []string) (string, error) {
		var r pb.LeaseTimeToLiveResponse
		err := c.Call("Lease/LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: lease, Keys: true}, &r)
		return fmt.Sprintf("granted %d, keys %s", r.GrantedTTL, r.Keys), err
	},

	"status": func(c client, _ []string) (string, error) {
		r, err := c.status()
		return fmt.Sprintf("has leader: %v, has errors: %v", r.Leader != 0, len(r.Errors) > 0), err
	},
	"size": func(c client, _ []string) (string, error) {
		waited := c.command("advance 300ms") // for the next commit
		r, err := c.status()
		return fmt.Sprintf("~%d KiB", r.DbSize>>10), cmp.Or(waited, err)
	},
	"health": func(c client, _ []string) (string, error) { return c.Page("/health") },
	"metrics": func(c client, _ []string) (string, error) {
		text, err := c.Page("/metrics")
		return strings.Join(gauges.FindAllString(text, -1), ", "), err
	},
	"counts": func(c client, _ []string) (string, error) {
		text, err := c.Page("/metrics")
		return strings.Join(counts.FindAllString(text, -1), ", "), err
	},
	"alarms": func(c client, _ []string) (string, error) {
		var r pb.AlarmResponse
		err := c.Call("Maintenance/Alarm", &pb.AlarmRequest{}, &r)
		var kinds []pb.AlarmType
		for _, a := range r.Alarms {
			kinds = append(kinds, a.Alarm)
		}
		slices.Sort(kinds)
		return fmt.Sprint(slices.Compact(kinds)), err
	},
	"list": func(c client, _ []string) (string, error) {
		members, err := c.members()
		return fmt.Sprint(len(members), " members"), err
	},
	"move": func(c client, args []string) (string, error) {
		members, err := c.members()
		for _, m := range members {
			if m.Name == "m"+args[0] {
				err = c.Call("Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: m.ID}, &pb.MoveLeaderResponse{})
			}
		}
		return "", err
	},
	"compact": func(c client, args []string) (string, error) {
		var now pb.RangeResponse
		if err := c.Call("KV/Range", &pb.RangeRequest{Key: firstKey}, &now); err != nil {
			return "", err
		}
		request := &pb.CompactionRequest{Revision: now.Header.Revision, Physical: len(args) > 0}
		return "", c.Call("KV/Compact", request, &pb.CompactionResponse{})
	},
	"defragment": func(c client, _ []string) (string, error) {
		return "", c.Call("Maintenance/Defragment", &pb.DefragmentRequest{}, &pb.DefragmentResponse{})
	},

	// churn leaves a history that takes many batches to compact.
	"churn": func(c client, _ []string) (_ string, err error) {
		for i := 0; i < 12 && err == nil; i++ {
			err = c.putMany(0, maxTxnOps, 150)
		}
		return "", err
	},
	// load takes the given number of ninths of the quota, and large asks for a third.
	"load": func(c client, args []string) (_ string, err error) {
		for i := 0; i < int(number(args[0])) && err == nil; i++ {
			err = c.putMany(i, 32, quotaBytes/9/32)
		}
		return "", cmp.Or(err, c.command("advance 300ms"))
	},
	"large": func(c client, _ []string) (string, error) { return "", c.putMany(0, 1, quotaBytes/3) },
	"fill":  client.fill,
	"clear": func(c client, _ []string) (string, error) {
		request := &pb.DeleteRangeRequest{Key: []byte("x"), RangeEnd: []byte("y")}
		return "", c.Call("KV/DeleteRange", request, &pb.DeleteRangeResponse{})
	},

	"watch": client.watch, "watched": client.watched, "outrun": client.outrun,
	"save": client.save, "stall": client.stall, "finish": client.finish,
	"during": client.during,

	"hold": client.hold, "held": client.held, "release": client.release,
	"protect": client.protect, "login": client.login, "forbid": client.forbid,
}

var gauges = regexp.MustCompile(`(?m)^etcd_(server_has_leader|server_quota_backend_bytes|disk_defrag_inflight) .*`)
var counts = regexp.MustCompile(`(?m)^etcd_(debugging_mvcc_keys|mvcc_delete)_total .*`)

func number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		panic(errors.Join(scenario.ErrInvalid, err))
	}
	return n
}

func (p *play) revision(h *pb.ResponseHeader) string {
	if p.uncounted {
		return "some revision"
	}
	return fmt.Sprint("revision ", h.GetRevision())
}

func (c client) put(request *pb.PutRequest) (string, error) {
	var r pb.PutResponse
	err := c.Call("KV/Put", request, &r)
	return c.revision(r.Header), err
}

func (c client) get(request *pb.RangeRequest) (string, error) {
	var r pb.RangeResponse
	request.Key, request.RangeEnd = firstKey, endOfKeys
	err := c.Call("KV/Range", request, &r)
	said := c.revision(r.Header) + ":"
	for _, kv := range r.Kvs {
		said += fmt.Sprintf(" %s=%s", kv.Key, kv.Value)
	}
	return said, err
}

func (c client) status() (*pb.StatusResponse, error) {
	r := &pb.StatusResponse{}
	return r, c.Call("Maintenance/Status", &pb.StatusRequest{}, r)
}

func (c client) members() ([]*pb.Member, error) {
	var r pb.MemberListResponse
	err := c.Call("Cluster/MemberList", &pb.MemberListRequest{}, &r)
	return r.Members, err
}

func putOp(key, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}
}

// putMany writes a group of keys that only take space.
func (c client) putMany(group, keys, valueBytes int) error {
	var request pb.TxnRequest
	for i := range keys {
		request.Success = append(request.Success, putOp(fmt.Appendf(nil, "x%d/%d", group, i), make([]byte, valueBytes)))
	}
	return c.Call("KV/Txn", &request, &pb.TxnResponse{})
}

// fill writes values that use their pages badly, until one is refused.
func (c client) fill([]string) (_ string, err error) {
	c.uncounted = true
	for group := 0; group < 200 && err == nil; group++ {
		err = c.putMany(group, 30, 2100)
		if c.onEtcd {
			time.Sleep(40 * time.Millisecond) // etcd exceeds its quota by the writes of 100 ms
		}
	}
	return "", err
}

// during writes and reads for as long as a command runs.
func (c client) during(args []string) (string, error) {
	c.uncounted = true
	if err := c.putMany(0, 1, 1); err != nil {
		return "", err
	}
	done := make(chan error, 1)
	go func() { done <- c.command(strings.Join(args, " ")) }()
	var err error
	for last := false; !last && err == nil; time.Sleep(time.Millisecond) {
		last = len(done) > 0 // so a write follows the command in any case
		_, err = c.get(&pb.RangeRequest{})
		err = cmp.Or(err, c.putMany(0, 1, 1))
	}
	if err != nil {
		err = scenario.Refusal("a request") // which one is a matter of chance
	}
	return "", cmp.Or(<-done, err)
}
