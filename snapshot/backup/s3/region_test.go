package s3

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// inIreland returns a store whose bucket is in eu-west-1, and whose credentials may not ask for the region. given is
// the region in the location, and named is the one in the server's redirection.
func inIreland(t *testing.T, given, named string) *store {
	s := scriptedStore(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("location"):
			refuse(w, http.StatusForbidden, "AccessDenied", "")
		case strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/"):
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			fmt.Fprint(w, "<Result><Bucket>bucket</Bucket><UploadId>1</UploadId></Result>")
		default:
			w.Header().Set("X-Amz-Bucket-Region", named)
			w.WriteHeader(http.StatusMovedPermanently)
			if r.Method != http.MethodHead {
				fmt.Fprint(w, "<Error><Code>PermanentRedirect</Code></Error>")
			}
		}
	})
	s.options.Region, s.options.PartBytes = given, 1<<20
	if err := s.useRegion(given); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestEachRequestFindsTheRegion(t *testing.T) {
	ctx := t.Context()
	put := func(s *store, size int64) error {
		return s.Put(ctx, "a", size, func(w io.Writer) error { _, err := w.Write(make([]byte, size)); return err })
	}
	t.Setenv("AWS_DEFAULT_REGION", "")
	for name, request := range map[string]func(*store) error{
		"list":  func(s *store) error { _, err := s.List(ctx); return err },
		"stat":  func(s *store) error { _, err := s.Stat(ctx, "a"); return err },
		"get":   func(s *store) error { _, err := s.Get(ctx, "a"); return err },
		"put":   func(s *store) error { return put(s, 1) },
		"parts": func(s *store) error { return put(s, 1<<20) },
		"sweep": func(s *store) error { return s.Sweep(ctx, time.Now()) },
	} {
		for _, c := range []struct{ given, named, variable, want string }{
			{named: "eu-west-1", want: "<nil>"},
			{named: "eu-west-1", variable: "us-west-2", want: "<nil>"},
			{variable: "eu-west-1", want: "<nil>"},
			{variable: "us-west-2", want: "put region=NAME"},
			{given: "us-west-2", named: "eu-west-1", want: "put region=eu-west-1"},
		} {
			t.Setenv("AWS_REGION", c.variable)
			if err := request(inIreland(t, c.given, c.named)); !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s with %+v: %v", name, c, err)
			}
		}
	}
}
