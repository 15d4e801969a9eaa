package s3

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// explain adds to an error the place where it occurred and, if possible, a remedy. It keeps the server's own reason,
// because one code can have many causes, and the remedy is only for the usual one.
func (s *store) explain(doing string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	place := fmt.Sprintf("backup repository: bucket %q at %s: %s", s.options.Bucket, s.options.Endpoint, doing)
	if urlError := (*url.Error)(nil); errors.As(err, &urlError) {
		return fmt.Errorf("%s: %w; check that the endpoint is right and the server is up", place, urlError.Err)
	}
	response, reason := minio.ToErrorResponse(err), withCode(err)
	switch response.Code {
	case "NoSuchKey":
		return fmt.Errorf("%w: %s (%w)", backup.ErrNotExist, place, reason)
	case "InvalidObjectState":
		return fmt.Errorf("%s: %w (%w)", place, backup.ErrArchived, reason)
	}
	if problem, remedy := s.advise(response); problem != "" {
		return fmt.Errorf("%s: %s (%w); %s", place, problem, reason, remedy)
	}
	return fmt.Errorf("%s: %w", place, reason)
}

// withCode adds the code of a response to its message. It returns other errors unchanged.
func withCode(err error) error {
	if code := minio.ToErrorResponse(err).Code; !strings.Contains(err.Error(), code) {
		return fmt.Errorf("%s: %w", code, err)
	}
	return err
}

// advise returns the usual meaning of a response and its remedy, or empty strings.
func (s *store) advise(r minio.ErrorResponse) (problem, remedy string) {
	switch r.Code {
	case "NoSuchBucket":
		return "there is no such bucket", "create it, or correct the location"
	case "InvalidAccessKeyId", "XAdminUserNotFound", "XAdminNoSuchUser", "SignatureDoesNotMatch", "InvalidToken",
		"ExpiredToken":
		remedy = "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or ~/.aws/credentials"
		if s.options.IAM {
			remedy = "check the IAM role of this machine or pod"
		} else if strings.HasSuffix(r.Code, "Token") {
			remedy += ", and renew AWS_SESSION_TOKEN"
		}
		return "the server refused the credentials", remedy
	case accessDenied, "MethodNotAllowed", "AllAccessDisabled":
		remedy = "the credentials need to list, get, put and delete objects there"
		if strings.Contains(r.Message, "kms:") {
			remedy = "the credentials need kms:GenerateDataKey and kms:Decrypt for the key of the bucket"
		}
		return "access is denied", remedy
	case "RequestTimeTooSkewed":
		return "the clocks of this machine and the server differ too much", "correct the one that is wrong"
	case "XMinioStorageFull", "QuotaExceeded", "StorageFull", "InsufficientStorage", "TooManyBytes":
		return "the storage is full", "free some space, or keep fewer backups"
	}
	if isMisdirected(r) {
		return "the bucket may be in another region",
			"check the endpoint, and put region=" + cmp.Or(r.Region, "NAME") + " into the location"
	}
	return "", ""
}

// withRetrieval adds the command that retrieves an object, if err says that it is archived.
func (s *store) withRetrieval(name string, err error) error {
	if !errors.Is(err, backup.ErrArchived) {
		return err
	}
	command := fmt.Sprintf("aws s3api restore-object --bucket %s --key %s --restore-request Days=7",
		cmdline.Word(s.options.Bucket), cmdline.Word(s.options.Prefix+name))
	if s.options.Endpoint != amazon {
		command += " --endpoint-url " + cmdline.Word(s.client().EndpointURL().String())
	}
	return fmt.Errorf("%w; retrieve it with `%s` (with Intelligent-Tiering, '{}' instead of Days=7), which can take "+
		"hours, and try again", err, command)
}

// plainReasons is a transport that preserves the text of a refusal that is not in the format of S3, such as a proxy's.
// The library would replace it with a standard text, unless it is in a certain header.
type plainReasons struct{ http.RoundTripper }

func (p plainReasons) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := p.RoundTripper.RoundTrip(r)
	if err != nil || response.StatusCode < http.StatusBadRequest {
		return response, err
	}
	const shownBytes = 512
	body := bufio.NewReader(response.Body)
	start, _ := body.Peek(shownBytes) // the body may be shorter
	if text := strings.Join(strings.Fields(string(start)), " "); text != "" && !strings.Contains(text, "<Error") {
		response.Header.Add("X-Minio-Error-Desc", strings.ToValidUTF8(text, ""))
	}
	response.Body = struct {
		io.Reader
		io.Closer
	}{body, response.Body}
	return response, nil
}
