package printer

import (
	"bytes"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/internal/printable"
)

// Answer is a response that the simple format prints as a sentence. The formats json and protobuf print the response
// itself, and the fields format prints its header. NoFields is set if etcdctl cannot print the response in the fields
// format.
type Answer struct {
	Text     string
	Response proto.Message
	NoFields bool
}

func (r Answer) header() *pb.ResponseHeader {
	if headed, ok := r.Response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return headed.GetHeader()
	}
	return nil
}

// Role is a role with its permissions.
type Role struct {
	Name     string
	Response *clientv3.AuthRoleGetResponse
}

// RoleList contains the names of all roles.
type RoleList struct {
	Response *clientv3.AuthRoleListResponse
}

// Lines returns the names, each on its own line.
func Lines(names []string) string {
	var b strings.Builder
	for _, name := range names {
		b.WriteString(printable.Line(name) + "\n")
	}
	return b.String()
}

func (p *simplePrinter) role(r Role) {
	fmt.Fprintf(p.out, "Role %s\n", printable.Line(r.Name))
	write := func(title string, kind authpb.Permission_Type) {
		fmt.Fprintln(p.out, title)
		for _, perm := range r.Response.Perm {
			if perm.PermType == kind || perm.PermType == authpb.READWRITE {
				fmt.Fprintf(p.data, "\t%s\n", keysOf(perm))
			}
		}
	}
	write("KV Read:", authpb.READ)
	write("KV Write:", authpb.WRITE)
}

// keysOf formats the keys of a permission: a single key or a range. If the range consists of all keys with a prefix,
// the text also names the prefix.
func keysOf(perm *authpb.Permission) string {
	key, end := string(perm.Key), string(perm.RangeEnd)
	switch {
	case end == "":
		return key
	case end == "\x00":
		return fmt.Sprintf("[%s, <open ended>", key)
	case bytes.Equal(perm.RangeEnd, []byte(clientv3.GetPrefixRangeEnd(key))):
		return fmt.Sprintf("[%s, %s) (prefix %s)", key, end, key)
	}
	return fmt.Sprintf("[%s, %s)", key, end)
}

func (p *fieldsPrinter) role(r Role) {
	p.header(r.Response.Header)
	for _, perm := range r.Response.Perm {
		fmt.Fprintf(p.out, "%q :  %v\n", "PermType", perm.PermType) // two spaces, as in etcdctl
		p.text("Key", string(perm.Key))
		p.text("RangeEnd", string(perm.RangeEnd))
	}
}

func (p *fieldsPrinter) roles(r RoleList) {
	p.header(r.Response.Header)
	fmt.Fprint(p.out, `"Roles" :`)
	for _, role := range r.Response.Roles {
		fmt.Fprintf(p.out, " %q", role)
	}
	fmt.Fprintln(p.out)
}
