package labrun

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/harness/verbs"
	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
)

// Observed is a cluster that a shell describes and writes to. It may run in another process.
type Observed interface {
	List() []localcluster.Member
	Endpoints() []string
	Status(context.Context) (verbs.Status, error)
	DialServing(context.Context) (*grpc.ClientConn, error)
}

// variables are the variables of a shell that describe its cluster, such as $rev and $url2.
type variables struct {
	cluster Observed
	dir     string // the working directory of the shell
	ids     *memberIDs
}

type memberIDs struct {
	sync.Mutex
	byURL map[string]string // by peer URL
}

func (r *Runner) variables() variables { return variables{r.Cluster, r.Dir, &r.ids} }

// Variable implements lab.Cluster.
func (r *Runner) Variable(name string) string { return r.variables().ofMember(name) }

// lookUp implements shell.Config.Variable.
func (v variables) lookUp(name string) func(context.Context) string {
	switch {
	case name == "rev":
		return func(ctx context.Context) string { return strconv.FormatInt(v.newest(ctx).Revision, 10) }
	case name == "ENDPOINTS":
		return func(context.Context) string { return strings.Join(v.cluster.Endpoints(), ",") }
	case memberVariable.MatchString(name):
		return func(context.Context) string { return v.ofMember(name) }
	}
	return nil
}

var memberVariable = regexp.MustCompile(`^(url|peer|id|dir)([1-9])$`)

// ofMember returns the value of a variable such as url2, or "" if there is none.
func (v variables) ofMember(name string) string {
	m := memberVariable.FindStringSubmatch(name)
	if m == nil {
		return ""
	}
	number, _ := strconv.Atoi(m[2])
	member, err := v.member(number)
	if err != nil {
		return ""
	}
	switch m[1] {
	case "url":
		return member.ClientURL
	case "peer":
		return member.PeerURL
	case "dir":
		if dir, err := filepath.Rel(v.dir, member.DataDir); err == nil && filepath.IsLocal(dir) {
			return filepath.ToSlash(dir) // the shell would remove backslashes
		}
		return filepath.ToSlash(member.DataDir)
	}
	return v.idOf(member.PeerURL)
}

// member returns the member with this number.
func (v variables) member(number int) (localcluster.Member, error) {
	for _, m := range v.cluster.List() {
		if m.Number == number {
			return m, nil
		}
	}
	return localcluster.Member{}, fmt.Errorf("there is no member %d", number)
}

// idOf returns the ID of the member with this peer URL, or "" if it has not joined the cluster. It caches the IDs,
// because the cluster may be unable to answer later.
func (v variables) idOf(peerURL string) string {
	v.ids.Lock()
	defer v.ids.Unlock()
	if id := v.ids.byURL[peerURL]; id != "" {
		return id
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	list, err := call(v.cluster.List()[0], func(conn *grpc.ClientConn) (*pb.MemberListResponse, error) {
		return pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})
	})
	if err != nil {
		return ""
	}
	v.ids.byURL = map[string]string{}
	for _, m := range list.Members {
		for _, url := range m.PeerURLs {
			v.ids.byURL[url] = strconv.FormatUint(m.ID, 16)
		}
	}
	return v.ids.byURL[peerURL]
}

// newest returns the member with the highest revision.
func (v variables) newest(ctx context.Context) verbs.MemberStatus {
	status, _ := v.cluster.Status(ctx) // has no members after an error
	byRevision := func(a, b verbs.MemberStatus) int { return cmp.Compare(a.Revision, b.Revision) }
	return slices.MaxFunc(append(status.Members, verbs.MemberStatus{}), byRevision)
}
