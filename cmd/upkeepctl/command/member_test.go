package command

import (
	"context"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// roster is a cluster whose members have names that are also hexadecimal numbers.
type roster struct{ pb.UnimplementedClusterServer }

func (roster) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{Header: &pb.ResponseHeader{}, Members: []*pb.Member{
		{ID: 0xa1, Name: "a"}, {ID: 0xb, Name: "a1"}, {ID: 0xd, Name: "vm"}, {ID: 0xe, Name: "vm"},
	}}, nil
}

func (roster) MemberRemove(_ context.Context, r *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	return nil, fmt.Errorf("asked to remove %x", r.ID)
}

// TestNamesLikeIDs checks that a member can be named by its name, although the name can be read as an ID.
func TestNamesLikeIDs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		address := startMember(t, n.listen(), 1)
		for arg, want := range map[string]string{
			"a": "asked to remove a1\n", "a1": "asked to remove a1\n", "b": "asked to remove b\n", "c": "asked to remove c\n", "m": `"m" is not a number`,
			"vm": `2 members have the name "vm"`, "e": "asked to remove e\n",
		} {
			if _, _, errOut := n.run("member remove "+arg, "--endpoints="+address); !strings.Contains(errOut, want) {
				t.Errorf("%s: %s, want %q", arg, errOut, want)
			}
		}
	})
}
