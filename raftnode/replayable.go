package raftnode

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Reasons why an entry that another program wrote cannot be applied.
var (
	// ErrUnknownRequest means that a later version wrote the entry.
	ErrUnknownRequest = errors.New("it holds a request of a kind that this version does not know")
	// ErrV2Keys means that the entry changes the v2 store, which etcd removed in 3.6.
	ErrV2Keys = errors.New("it changes keys of the v2 API, which this version does not support: they would be lost")
)

// Replayable returns an error if an entry cannot be applied. If the state machine has already applied the entry, only requests to the v2
// store are errors, because the database does not contain their effects.
func Replayable(e *raftpb.Entry, applied bool) error {
	if err := replayable(e, applied); err != nil {
		return fmt.Errorf("entry %d of term %d cannot be applied: %w", e.GetIndex(), e.GetTerm(), err)
	}
	return nil
}

func replayable(e *raftpb.Entry, applied bool) error {
	switch e.GetType() {
	case raftpb.EntryNormal:
		return replayableCommands(e.GetData(), applied)
	case raftpb.EntryConfChange, raftpb.EntryConfChangeV2:
		if applied {
			return nil
		}
		_, err := DecodeConfChange(e)
		return err
	}
	return fmt.Errorf("it has an unknown type %v", e.GetType())
}

func replayableCommands(data []byte, applied bool) error {
	var req pb.InternalRaftRequest
	if len(data) == 0 || req.UnmarshalVT(data) != nil {
		if r, err := parseV2(data); err == nil && r.changesKeys() {
			return ErrV2Keys
		}
	}
	if applied {
		return nil
	}
	commands, err := decodeCommands(data, nil)
	if err != nil {
		return err
	}
	for _, c := range commands {
		if len(c.ProtoReflect().GetUnknown()) > 0 {
			return ErrUnknownRequest
		}
	}
	return nil
}
