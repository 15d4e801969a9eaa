package s3

import (
	"cmp"
	"net/http"
	"os"

	"github.com/minio/minio-go/v7"
)

// regionalClient signs its requests for one region. With Amazon, it also sends them to the servers of that region.
type regionalClient struct {
	*minio.Client
	// If region is empty, the library asks for it. Without the permission to ask, it assumes us-east-1.
	region string
}

// client returns the client for the next request. Each try must call it again, because the region may have changed.
func (s *store) client() *regionalClient { return s.current.Load() }

func (s *store) core() minio.Core { return minio.Core{Client: s.client().Client} }

// useRegion replaces the client, because the library cannot change the region of one.
func (s *store) useRegion(region string) error {
	options := s.access
	options.Region, options.Transport = region, plainReasons{options.Transport}
	client, err := minio.New(s.options.Endpoint, &options)
	if err != nil {
		return err
	}
	client.SetAppInfo("upkeep-backup", "1")
	s.current.Store(&regionalClient{client, region})
	return nil
}

// followRegion changes the region if err shows that the one tried is wrong, and reports whether it has done so. It
// never overrides a region in the location.
func (s *store) followRegion(tried string, err error) bool {
	response := minio.ToErrorResponse(err)
	region := response.Region
	if isMisdirected(response) {
		region = cmp.Or(region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	} else if response.StatusCode != http.StatusBadRequest && response.Code != accessDenied {
		return false
	}
	return s.options.Region == "" && region != "" && region != tried && s.useRegion(region) == nil
}

// isMisdirected reports whether a response says that the bucket is elsewhere. The response to a HEAD request has only
// a status, and no code.
func isMisdirected(r minio.ErrorResponse) bool {
	switch r.Code {
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, "IllegalLocationConstraintException":
		return true
	}
	return r.StatusCode == http.StatusMovedPermanently || r.StatusCode == http.StatusTemporaryRedirect
}
