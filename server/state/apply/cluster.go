package apply

import (
	"strings"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

func (m *Machine) setClusterVersion(batch *backend.Batch, r *pb.ClusterVersionSetRequest) (any, error) {
	before := m.Members.Version()
	m.Members.SetVersion(batch, r.Ver)
	batch.Put(schema.Meta, []byte(schema.MetaStorageVersion), []byte(minorOf(r.Ver)+".0"))
	m.Logger.Info("set cluster version", zap.String("from", before), zap.String("to", r.Ver))
	return nil, nil
}

// minorOf returns the major and minor version, such as "3.7" for "3.7.0".
func minorOf(version string) string {
	major, rest, _ := strings.Cut(version, ".")
	minor, _, _ := strings.Cut(rest, ".")
	return major + "." + minor
}

func (m *Machine) setMemberAttributes(batch *backend.Batch, r *pb.ClusterMemberAttrSetRequest) (any, error) {
	attributes := r.GetMemberAttributes()
	m.Members.SetAttributes(batch, membership.Member{
		ID: r.Member_ID, Name: attributes.GetName(), ClientURLs: attributes.GetClientUrls(), LogTerm: r.LogTerm, LogIndex: r.LogIndex,
		PlainLog: r.PlainLog, Joined: r.Joined, ConfirmsCalls: r.ConfirmsCalls,
	})
	if w := r.PlainLogWish; w != nil {
		m.Members.SetPlainLogWish(batch, membership.PlainLogWish{Time: w.Time, Plain: w.Plain})
	}
	return nil, nil
}

func (m *Machine) setDowngrade(batch *backend.Batch, r *pb.DowngradeInfoSetRequest) (any, error) {
	m.Members.SetDowngrade(batch, membership.Downgrade{TargetVersion: r.Ver, Enabled: r.Enabled})
	return &pb.DowngradeResponse{Header: &pb.ResponseHeader{}}, nil
}
