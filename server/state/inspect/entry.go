package inspect

import (
	"fmt"
	"strings"
	"unicode"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
	"github.com/upkeep-kv/upkeep/raftnode"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// These are the kinds of entries.
const (
	kindRequest    = "request"
	kindBatch      = "batch"
	kindMembership = "membership"
	kindEmpty      = "empty"
	kindUnknown    = "unknown"
)

// Describe returns a description of an entry, without revisions.
func Describe(e *raftpb.Entry) *inspectpb.LogEntry {
	entry := &inspectpb.LogEntry{Index: e.GetIndex(), Term: e.GetTerm(), Kind: kindUnknown, Bytes: int64(len(e.GetData()))}
	switch {
	case raftnode.ChangesMembership(e):
		entry.Kind = kindMembership
		entry.Commands = []*inspectpb.LogCommand{membershipCommand(e)}
		return entry
	case e.GetType() != raftpb.EntryNormal:
		return entry
	case len(e.GetData()) == 0:
		entry.Kind = kindEmpty
		return entry
	}
	commands, err := raftnode.Commands(e)
	if err != nil {
		return entry
	}
	if entry.Kind = kindRequest; len(commands) > 1 {
		entry.Kind = kindBatch
	}
	for _, c := range commands {
		entry.Commands = append(entry.Commands, &inspectpb.LogCommand{Kind: commandKind(c), Text: commandText(c)})
	}
	return entry
}

// commandKind returns the name of the command's field in the form that metrics use: "LeaseGrant" for lease_grant. It returns "" for a
// command that this version does not know.
func commandKind(c *pb.InternalRaftRequest) string {
	var kind strings.Builder
	c.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		if field.Kind() != protoreflect.MessageKind || field.Name() == "header" {
			return true
		}
		for word := range strings.SplitSeq(string(field.Name()), "_") {
			kind.WriteString(string(unicode.ToUpper(rune(word[0]))) + word[1:])
		}
		return false
	})
	return kind.String()
}

// MemberText returns a member's name and ID, or only the ID if it has no name.
func MemberText(id uint64, name string) string {
	if name == "" {
		return fmt.Sprintf("%x", id)
	}
	return fmt.Sprintf("%s (%x)", KeyText(name), id)
}

func membershipCommand(e *raftpb.Entry) *inspectpb.LogCommand {
	cc, err := raftnode.DecodeConfChange(e)
	if err != nil {
		return &inspectpb.LogCommand{Text: err.Error()}
	}
	change, err := membership.ParseChange(cc)
	if err != nil {
		return &inspectpb.LogCommand{Text: err.Error()}
	}
	name := MemberText(change.Member.ID, change.Member.Name)
	at := " at " + strings.Join(change.Member.PeerURLs, ", ")
	switch {
	case change.Promote:
		return &inspectpb.LogCommand{Kind: "PromoteMember", Text: "make learner " + name + " a voter"}
	case change.Type == raftpb.ConfChangeAddNode:
		return &inspectpb.LogCommand{Kind: "AddMember", Text: "add member " + name + at}
	case change.Type == raftpb.ConfChangeAddLearnerNode:
		return &inspectpb.LogCommand{Kind: "AddLearner", Text: "add learner " + name + at}
	case change.Type == raftpb.ConfChangeRemoveNode:
		return &inspectpb.LogCommand{Kind: "RemoveMember", Text: "remove member " + name}
	}
	return &inspectpb.LogCommand{Kind: "UpdateMember", Text: "change the peer URLs of member " + name + at}
}
