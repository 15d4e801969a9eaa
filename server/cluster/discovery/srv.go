package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/internal/hostnames"
)

// Founder is one of the founding members of a cluster.
type Founder struct {
	Name     string
	PeerURLs []string
}

// ErrNotListed means that the SRV records do not contain this member.
var ErrNotListed = errors.New("the SRV records and this member's peer URLs differ")

// BySRV returns the founding members in the SRV records of domain. If suffix is not empty, it is appended to the name of the service. self
// is this member with its advertised URLs.
func BySRV(ctx context.Context, resolver *net.Resolver, domain, suffix string, self Founder) ([]Founder, error) {
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	var found []string // peer URLs
	var errs []error
	for _, kind := range []struct{ service, scheme string }{{"etcd-server-ssl", "https"}, {"etcd-server", "http"}} {
		service := kind.service
		if suffix != "" {
			service += "-" + suffix
		}
		_, records, err := resolver.LookupSRV(ctx, service, "tcp", domain)
		if err != nil {
			errs = append(errs, fmt.Errorf("error querying DNS SRV records for _%s %w", service, err))
		}
		for _, r := range records {
			host := net.JoinHostPort(strings.TrimSuffix(r.Target, "."), strconv.Itoa(int(r.Port)))
			found = append(found, kind.scheme+"://"+host)
		}
	}
	if len(found) == 0 {
		return nil, errors.Join(errs...)
	}
	slices.Sort(found) // DNS returns the records in random order
	return name(ctx, resolver, slices.Compact(found), self)
}

// name assigns names to the members: self keeps its own, and the others are numbered.
func name(ctx context.Context, resolver *net.Resolver, found []string, self Founder) ([]Founder, error) {
	founders := []Founder{{Name: self.Name}}
	for _, u := range found {
		if slices.ContainsFunc(self.PeerURLs, func(own string) bool { return hostnames.SameURL(ctx, resolver, own, u) }) {
			founders[0].PeerURLs = append(founders[0].PeerURLs, u)
			continue
		}
		number := strconv.Itoa(len(founders) - 1)
		if number == self.Name {
			number += "-" // names must be unique
		}
		founders = append(founders, Founder{Name: number, PeerURLs: []string{u}})
	}
	if len(founders[0].PeerURLs) != len(self.PeerURLs) {
		return nil, fmt.Errorf("%w: the records contain %s, but --initial-advertise-peer-urls is %s", ErrNotListed,
			strings.Join(found, ", "), strings.Join(self.PeerURLs, ", "))
	}
	return founders, nil
}
