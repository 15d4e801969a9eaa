package discovery

import (
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// FuzzFounder: the value with which a member registers is either rejected, or stays the same when it is parsed, formatted and parsed again.
func FuzzFounder(f *testing.F) {
	for _, text := range []string{"m0=http://127.0.0.1:2380", "m0=a,m0=b", "m0=a,m1=b", "", "=", "a=b=c", ",", "a=,a=b"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		founder, err := parseFounder(text)
		if err != nil {
			return
		}
		slices.Sort(founder.PeerURLs) // text writes the URLs in sorted order
		if again, err := parseFounder(founder.text()); err != nil || !reflect.DeepEqual(founder, again) {
			t.Errorf("%q is parsed as %+v, and that in turn as %+v: %v", text, founder, again, err)
		}
	})
}

// FuzzSRVTargets: for any SRV records, given one per line, discovery either fails or returns exactly the targets in the records, one of
// which is the calling member.
func FuzzSRVTargets(f *testing.F) {
	for _, lines := range []string{
		"http://127.0.0.1:2380", "http://127.0.0.1:2380\nhttp://127.0.0.2:2380", "https://[::1]:2380", "http://0:1", "http://m0:2380\n", "%", "http://127.1:2380",
	} {
		f.Add(lines)
	}
	nobody := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("no name server")
	}}
	f.Fuzz(func(t *testing.T, lines string) {
		found := strings.Split(lines, "\n")
		self := Founder{Name: "0", PeerURLs: []string{"http://127.0.0.1:2380"}}
		founders, err := name(t.Context(), nobody, found, self)
		if err != nil {
			return
		}
		names, urls := map[string]bool{}, 0
		for _, one := range founders {
			names[one.Name] = true
			urls += len(one.PeerURLs)
		}
		if len(names) != len(founders) || urls != len(found) || founders[0].Name != self.Name {
			t.Errorf("%q: %+v", found, founders)
		}
	})
}
