// Package endpoints finds the members that upkeepctl connects to. They come from --endpoints or, with --discovery-srv,
// from the SRV records of a domain:
//
//	var source endpoints.Source
//	source.Register(flags)
//	found, err := source.Find(ctx) // [https://m1.example.com:2379 https://m2.example.com:2379]
//
// The value of --endpoints is not accessible in any other way. A command that used it directly would ignore the domain,
// and might write to another cluster.
package endpoints

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// Default is the endpoint without flags and variables, outside of a project with a local cluster.
const Default = "127.0.0.1:2379"

// Source contains the flags that determine the endpoints.
type Source struct {
	// LookupSRV finds SRV records. The default is that of net.DefaultResolver.
	LookupSRV func(ctx context.Context, service, proto, name string) (string, []*net.SRV, error)

	given         []string
	domain        string
	service       string
	acceptsNonTLS bool
}

// Register adds the flags.
func (s *Source) Register(f *pflag.FlagSet) {
	f.StringSliceVar(&s.given, "endpoints", []string{Default},
		"gRPC endpoints of the members; in a project, the default is its local cluster")
	f.BoolVar(&s.acceptsNonTLS, "insecure-discovery", true, "accept SRV records for endpoints without TLS")
	f.StringVarP(&s.domain, "discovery-srv", "d", "", "domain whose SRV records name the endpoints")
	f.StringVar(&s.service, "discovery-srv-name", "", "service name in those SRV records")
}

// Domain returns the domain whose SRV records name the endpoints, or "" if they come from --endpoints. The servers'
// certificates must be valid for this domain.
func (s *Source) Domain() string { return s.domain }

// bracketedIPv4 matches the beginning of an endpoint such as https://[127.0.0.1]:2379. Many guides have this form,
// which Go's parser of URLs refuses.
var bracketedIPv4 = lazyregexp.New(`^((?i:https?://)?)\[([0-9.]+)\]`)

// Find returns the endpoints.
func (s *Source) Find(ctx context.Context) ([]string, error) {
	if s.domain == "" {
		found := make([]string, len(s.given))
		for i, e := range s.given { // a list from a file may contain spaces
			found[i] = bracketedIPv4.ReplaceAllString(strings.TrimSpace(e), "$1$2")
		}
		return found, nil
	}
	secure, secureErr := s.records(ctx, "etcd-client-ssl", "https")
	plain, plainErr := s.records(ctx, "etcd-client", "http")
	if secureErr != nil && plainErr != nil {
		return nil, fmt.Errorf("dns lookup errors: %w and %w", secureErr, plainErr)
	}
	if s.acceptsNonTLS {
		return append(secure, plain...), nil
	}
	if len(secure) == 0 {
		return nil, errors.New("no secure endpoint among the discovered SRV records")
	}
	return secure, nil
}

// records returns the endpoints in the SRV records of one service, such as _etcd-client._tcp.example.com.
func (s *Source) records(ctx context.Context, service, scheme string) ([]string, error) {
	if s.service != "" {
		service += "-" + s.service
	}
	lookup := s.LookupSRV
	if lookup == nil {
		lookup = net.DefaultResolver.LookupSRV
	}
	_, records, err := lookup(ctx, service, "tcp", s.domain)
	var found []string
	for _, record := range records {
		host := net.JoinHostPort(record.Target, strconv.Itoa(int(record.Port)))
		found = append(found, (&url.URL{Scheme: scheme, Host: host}).String())
	}
	return found, err
}
