package printer

import (
	"bufio"
	"fmt"
	"io"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// fieldsPrinter prints lines of the form `"Name" : value`, starting with the response header.
type fieldsPrinter struct {
	out  io.Writer     // escapes control characters
	data *bufio.Writer // the stream below out, for lines that cannot have any
	hex  bool
}

func (p *fieldsPrinter) Print(response any) error {
	switch r := response.(type) {
	case *clientv3.PutResponse:
		p.put((*pb.PutResponse)(r))
	case Get:
		p.get((*pb.RangeResponse)(r.Response), r.CountOnly)
	case *clientv3.DeleteResponse:
		p.del((*pb.DeleteRangeResponse)(r))
	case *clientv3.TxnResponse:
		p.txn(r)
	case *clientv3.WatchResponse:
		p.watch(r)
	case *clientv3.AlarmResponse:
		p.header(r.Header)
		for _, alarm := range r.Alarms {
			p.id("MemberID", alarm.MemberID)
			p.raw("AlarmType", alarm.Alarm)
		}
	case *clientv3.MemberListResponse:
		p.members(r)
	case Healths:
		for _, h := range r {
			p.text("Endpoint", h.Endpoint)
			p.raw("Health", h.Health)
			p.raw("Took", h.Took)
			p.raw("Error", h.Error)
			fmt.Fprintln(p.out)
		}
	case Statuses:
		for _, s := range r {
			p.status(s)
		}
	case EndpointHashes:
		for _, h := range r {
			p.header(h.HashKV.Header)
			p.text("Endpoint", h.Endpoint)
			p.raw("Hash", h.HashKV.Hash)
			p.raw("HashRevision", h.HashKV.HashRevision)
			fmt.Fprintln(p.out)
		}
	case Backups:
		for _, m := range r {
			p.backup(m)
		}
	case Role:
		p.role(r)
	case RoleList:
		p.roles(r)
	case Answer:
		if r.NoFields {
			return notSupported("fields")
		}
		p.header(r.header())
	case *clientv3.LeaseGrantResponse:
		p.header(r.ResponseHeader)
		p.lease("ID", int64(r.ID))
		p.raw("TTL", r.TTL)
	case LeaseRevoked:
		p.header(r.Response.Header)
	case *clientv3.LeaseKeepAliveResponse:
		p.header(r.ResponseHeader)
		p.lease("ID", int64(r.ID))
		p.raw("TTL", r.TTL)
	case LeaseTTL:
		p.header(r.Response.ResponseHeader)
		p.lease("ID", int64(r.Response.ID))
		p.raw("TTL", r.Response.TTL)
		p.raw("GrantedTTL", r.Response.GrantedTTL)
		for _, key := range r.Response.Keys {
			p.bytes("", "Key", key)
		}
	case *clientv3.LeaseLeasesResponse:
		p.header(r.ResponseHeader)
		for _, lease := range r.Leases {
			p.lease("ID", int64(lease.ID))
		}
	case SnapshotStatus:
		p.raw("Hash", r.Hash)
		p.raw("Revision", r.Revision)
		p.raw("Keys", r.TotalKey)
		p.raw("Size", r.TotalSize)
		p.raw("Version", r.Version)
	case FileHash:
		p.raw("Hash", r.Hash)
		p.raw("Hash revision", r.HashRevision)
		p.raw("Compact revision", r.CompactRevision)
	default:
		return notSupported("fields")
	}
	return nil
}

func (p *fieldsPrinter) raw(name string, value any)     { fmt.Fprintf(p.out, "%q : %v\n", name, value) }
func (p *fieldsPrinter) text(name string, value string) { fmt.Fprintf(p.out, "%q : %q\n", name, value) }
func (p *fieldsPrinter) lease(name string, value int64) {
	p.number(name, uint64(value), value, "%016x")
}
func (p *fieldsPrinter) id(name string, value uint64) { p.number(name, value, value, "%x") }
func (p *fieldsPrinter) number(name string, hexValue uint64, value any, hexVerb string) {
	if p.hex {
		value = fmt.Sprintf(hexVerb, hexValue)
	}
	p.raw(name, value)
}

func (p *fieldsPrinter) header(h *pb.ResponseHeader) {
	p.id("ClusterID", h.GetClusterId())
	p.id("MemberID", h.GetMemberId())
	if h.GetRevision() > 0 { // membership responses have no revision
		p.raw("Revision", h.GetRevision())
	}
	p.raw("RaftTerm", h.GetRaftTerm())
}

func (p *fieldsPrinter) pair(prefix string, kv *mvccpb.KeyValue) {
	if kv == nil {
		return
	}
	p.bytes(prefix, "Key", kv.Key)
	p.integer(prefix, "CreateRevision", kv.CreateRevision)
	p.integer(prefix, "ModRevision", kv.ModRevision)
	p.integer(prefix, "Version", kv.Version)
	p.bytes(prefix, "Value", kv.Value)
	if p.hex {
		p.lease(prefix+"Lease", kv.Lease)
	} else {
		p.integer(prefix, "Lease", kv.Lease)
	}
}

// bytes and integer print like text and raw. They avoid package fmt, which would take most of the time of a range.
func (p *fieldsPrinter) bytes(prefix, name string, value []byte) {
	p.endLine(strconv.AppendQuote(p.beginLine(prefix, name), string(value)))
}

func (p *fieldsPrinter) integer(prefix, name string, value int64) {
	p.endLine(strconv.AppendInt(p.beginLine(prefix, name), value, 10))
}

func (p *fieldsPrinter) beginLine(prefix, name string) []byte {
	line := append(p.data.AvailableBuffer(), '"')
	line = append(line, prefix...)
	line = append(line, name...)
	return append(line, `" : `...)
}

func (p *fieldsPrinter) endLine(line []byte) {
	_, _ = p.data.Write(append(line, '\n')) // Flush returns the error
}

func (p *fieldsPrinter) put(r *pb.PutResponse) {
	p.header(r.Header)
	p.pair("Prev", r.PrevKv)
}

func (p *fieldsPrinter) get(r *pb.RangeResponse, countOnly bool) {
	p.header(r.Header)
	if !countOnly {
		for _, kv := range r.Kvs {
			p.pair("", kv)
		}
	}
	p.raw("More", r.More)
	p.raw("Count", r.Count)
}

func (p *fieldsPrinter) del(r *pb.DeleteRangeResponse) {
	p.header(r.Header)
	p.raw("Deleted", r.Deleted)
	for _, kv := range r.PrevKvs {
		p.pair("Prev", kv)
	}
}

func (p *fieldsPrinter) txn(r *clientv3.TxnResponse) {
	p.header(r.Header)
	p.raw("Succeeded", r.Succeeded)
	for _, op := range r.Responses {
		switch op := op.Response.(type) {
		case *pb.ResponseOp_ResponsePut:
			p.put(op.ResponsePut)
		case *pb.ResponseOp_ResponseRange:
			p.get(op.ResponseRange, false)
		case *pb.ResponseOp_ResponseDeleteRange:
			p.del(op.ResponseDeleteRange)
		}
	}
}

func (p *fieldsPrinter) watch(r *clientv3.WatchResponse) {
	p.header(r.Header)
	for _, event := range r.Events {
		p.raw("Type", event.Type)
		p.pair("Prev", event.PrevKv)
		p.pair("", event.Kv)
	}
}

func (p *fieldsPrinter) members(r *clientv3.MemberListResponse) {
	p.header(r.Header)
	for _, m := range r.Members {
		p.id("ID", m.ID)
		p.text("Name", m.Name)
		for _, u := range m.PeerURLs {
			p.text("PeerURL", u)
		}
		for _, u := range m.ClientURLs {
			p.text("ClientURL", u)
		}
		p.raw("IsLearner", m.IsLearner)
		fmt.Fprintln(p.out)
	}
}

func (p *fieldsPrinter) status(s Status) {
	r := s.Status
	p.header(r.Header)
	p.text("Version", r.Version)
	p.text("StorageVersion", r.StorageVersion)
	p.raw("DBSize", r.DbSize)
	p.raw("DBSizeInUse", r.DbSizeInUse)
	p.raw("DBSizeQuota", r.DbSizeQuota)
	p.raw("Leader", r.Leader)
	p.raw("IsLearner", r.IsLearner)
	p.raw("RaftIndex", r.RaftIndex)
	p.raw("RaftAppliedIndex", r.RaftAppliedIndex)
	p.raw("Errors", r.Errors)
	p.text("Endpoint", s.Endpoint)
	p.text("DowngradeTargetVersion", r.DowngradeInfo.GetTargetVersion())
	p.raw("DowngradeEnabled", r.DowngradeInfo.GetEnabled())
	fmt.Fprintln(p.out)
}
