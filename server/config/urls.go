package config

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

// ParseURLs parses a comma-separated list of URLs: http://host:port, https://host:port, unix://path or unixs://path. The result is sorted,
// because the ID of a member is computed from its sorted URLs.
func ParseURLs(list string) ([]url.URL, error) {
	var urls []url.URL
	for text := range strings.SplitSeq(list, ",") {
		u, err := parseURL(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		urls = append(urls, *u)
	}
	slices.SortFunc(urls, func(a, b url.URL) int { return strings.Compare(a.String(), b.String()) })
	return urls, nil
}

func parseURL(text string) (*url.URL, error) {
	if text == "" {
		return nil, fmt.Errorf("empty URL, expected something like %s", DefaultListenClientURL)
	}
	if !strings.Contains(text, ":/") {
		return nil, fmt.Errorf("URL %q has no scheme, expected http://%s", text, text)
	}
	u, err := identity.ParseURL(text)
	if err != nil {
		return nil, err
	}
	if u.Host+u.Path == "" { // only the URLs unix:// and unixs:// can be empty after the scheme
		return nil, fmt.Errorf("URL has no socket path: %s", text)
	}
	return u, nil
}

// ParseInitialCluster parses a list like "name1=http://host:2380,name2=http://host:2380". A member with several URLs appears once for each
// of them. The result is sorted by name.
func ParseInitialCluster(text string) ([]InitialMember, error) {
	byName := map[string][]string{}
	for _, pair := range items(text) {
		name, address, ok := strings.Cut(pair, "=")
		if !ok || name == "" || address == "" {
			return nil, fmt.Errorf("%q is not of the form name=peerURL", pair)
		}
		u, err := parseURL(strings.TrimSpace(address))
		if err != nil {
			return nil, fmt.Errorf("member %s: %w", name, err)
		}
		byName[name] = append(byName[name], u.String())
	}
	if len(byName) == 0 {
		return nil, fmt.Errorf("%q is not of the form name=peerURL", text)
	}
	members := make([]InitialMember, 0, len(byName))
	owner := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		urls := slices.Compact(slices.Sorted(slices.Values(byName[name])))
		members = append(members, InitialMember{Name: name, PeerURLs: urls})
		for _, u := range urls {
			if other, taken := owner[u]; taken {
				return nil, fmt.Errorf("members %s and %s have the same peer URL %s", other, name, u)
			}
			owner[u] = name
		}
	}
	return members, nil
}

// FormatInitialCluster is the inverse of ParseInitialCluster.
func FormatInitialCluster(members []InitialMember) string {
	var pairs []string
	for _, m := range members {
		for _, u := range m.PeerURLs {
			pairs = append(pairs, m.Name+"="+u)
		}
	}
	return strings.Join(pairs, ",")
}

func mustURLs(list string) []url.URL {
	urls, err := ParseURLs(list)
	if err != nil {
		panic(err) // unreachable: the callers pass constants
	}
	return urls
}

// URLStrings returns URLs as strings, in the form in which members advertise them.
func URLStrings(urls []url.URL) []string {
	texts := make([]string, len(urls))
	for i := range urls {
		texts[i] = urls[i].String()
	}
	return texts
}
