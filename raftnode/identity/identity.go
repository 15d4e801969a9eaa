package identity

import (
	"cmp"
	"crypto/fips140"
	"crypto/sha1"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ErrZero means that the derived ID is 0, which raft reserves for "no member".
var ErrZero = errors.New("identity: derived member ID is 0, choose another URL or token")

// Hex returns the text form of the ID of a member or a cluster.
func Hex(id uint64) string { return strconv.FormatUint(id, 16) }

// MemberID derives a member's ID from its peer URLs, whose order does not matter. For a member of a new or restored cluster,
// token is the cluster token and unixSeconds is 0. For a member that is added to a running cluster, token is empty and
// unixSeconds is the time of the request.
func MemberID(peerURLs []string, token string, unixSeconds int64) uint64 {
	sorted := slices.Sorted(slices.Values(peerURLs))
	raw := []byte(strings.Join(sorted, "") + token)
	if unixSeconds != 0 {
		raw = strconv.AppendInt(raw, unixSeconds, 10)
	}
	return idOf(raw)
}

// idOf returns the start of the SHA-1 hash, as in etcd. IDs are not a means of security, so the hash is allowed with GODEBUG=fips140=only.
func idOf(raw []byte) uint64 {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum(raw) })
	return binary.BigEndian.Uint64(sum[:])
}

// ClusterID derives the ID of a cluster from the IDs of its first members, in any order.
func ClusterID(memberIDs []uint64) uint64 {
	sorted := slices.Sorted(slices.Values(memberIDs))
	raw := make([]byte, 0, 8*len(sorted))
	for _, id := range sorted {
		raw = binary.BigEndian.AppendUint64(raw, id)
	}
	return idOf(raw)
}

// Member is a member of an initial cluster, with its derived ID.
type Member struct {
	ID       uint64
	Name     string
	PeerURLs []string // sorted, as ParseURLs returns them
}

// ParseCluster parses "name=url,name=url". A member with several URLs has one pair for each of them. ParseCluster returns the members in
// ascending order of ID, and the ID of the cluster.
func ParseCluster(text, token string) (members []Member, clusterID uint64, err error) {
	urls := make(map[string][]string)
	for _, pair := range strings.Split(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue // loops in templates leave a comma at the end
		}
		name, u, found := strings.Cut(strings.TrimSpace(pair), "=")
		if !found || u == "" {
			return nil, 0, fmt.Errorf("empty URL given for %q", name)
		}
		if name == "" {
			return nil, 0, fmt.Errorf("no name given for URL %q", u)
		}
		urls[name] = append(urls[name], u)
	}
	if len(urls) == 0 {
		return nil, 0, fmt.Errorf("empty URL given for %q", text)
	}
	return NewCluster(urls, token)
}

// NewCluster returns the members of an initial cluster in ascending order of ID, and the ID of the cluster. urls contains the peer URLs of
// each member by its name.
func NewCluster(urls map[string][]string, token string) (members []Member, clusterID uint64, err error) {
	owner := make(map[string]string) // peer URL -> name
	for name, list := range urls {
		parsed, err := ParseURLs(list)
		if err != nil {
			return nil, 0, err
		}
		for _, u := range parsed {
			if _, taken := owner[u]; taken {
				return nil, 0, fmt.Errorf("initial cluster has duplicate URL %s", u)
			}
			owner[u] = name
		}
		id := MemberID(parsed, token, 0)
		if id == 0 {
			return nil, 0, ErrZero
		}
		members = append(members, Member{ID: id, Name: name, PeerURLs: parsed})
	}
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	ids := make([]uint64, len(members))
	for i, m := range members {
		if i > 0 && m.ID == ids[i-1] {
			return nil, 0, fmt.Errorf("members %s and %s derive the same ID %x", members[i-1].Name, m.Name, m.ID)
		}
		ids[i] = m.ID
	}
	return members, ClusterID(ids), nil
}
