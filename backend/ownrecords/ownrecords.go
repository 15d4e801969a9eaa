// Package ownrecords checks the records that Upkeep adds to etcd's database, in the bucket upkeep.
//
// A member must decode some of them to start. They contain no keys of users, so a restore drops such a
// record, if it is corrupt, instead of failing.
package ownrecords

import (
	"encoding/json"
	"strings"

	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/schedulepb"
)

// IsCorrupt reports whether a record would keep a member from starting. Unknown keys pass.
func IsCorrupt(key, value []byte) bool {
	switch name := string(key); {
	case name == schema.UpkeepMaintenanceState:
		return new(schedulepb.State).UnmarshalVT(value) != nil
	case strings.HasPrefix(name, schema.UpkeepMaintenanceEvents):
		return new(schedulepb.Event).UnmarshalVT(value) != nil
	case strings.HasPrefix(name, schema.UpkeepTimeline):
		return !isNumber(key[len(schema.UpkeepTimeline):]) || !isNumber(value)
	case name == schema.UpkeepRestoreBarrier:
		return !isNumber(value)
	case name == schema.UpkeepRestoredFrom, name == schema.UpkeepProvisional:
		return !json.Valid(value)
	case name == schema.UpkeepPlainLog:
		var request struct { // membership.PlainLogWish, which is in a higher layer
			Time  int64
			Plain bool
		}
		return json.Unmarshal(value, &request) != nil
	}
	return false
}

func isNumber(b []byte) bool {
	_, ok := schema.ParseUint64(b)
	return ok
}
