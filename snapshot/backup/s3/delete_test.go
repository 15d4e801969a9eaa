package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

// scripted answers the requests of a store without a network.
type scripted http.HandlerFunc

func (answer scripted) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	answer(recorder, r)
	return recorder.Result(), nil
}

func scriptedStore(t *testing.T, answer scripted) *store {
	t.Helper()
	s := &store{
		options: Options{Bucket: "bucket", Prefix: "prod/", Endpoint: "127.0.0.1:1", FirstPause: time.Nanosecond},
		access:  minio.Options{Creds: credentials.NewStaticV4("id", "secret", ""), Transport: answer, MaxRetries: 1},
	}
	if err := s.useRegion("test"); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestSweepAbortsOnlyOldUploadsOfBackups(t *testing.T) {
	const ours = "prod/20260101T000000Z-full-7-0123456789.db.zst"
	upload := func(key, id string, year int) string {
		const form = "<Upload><Key>%s</Key><UploadId>%s</UploadId><Initiated>%d-01-01T00:00:00Z</Initiated></Upload>"
		return fmt.Sprintf(form, key, id, year)
	}
	pages := map[string]string{
		"": upload("prod/dump.tar", "foreign", 2020) + upload(ours, "new", 2030) +
			"<IsTruncated>true</IsTruncated><NextKeyMarker>next</NextKeyMarker>",
		"next": upload(ours, "old", 2020) + "<Upload><Key>" + ours + "</Key><UploadId>undated</UploadId></Upload>" +
			"<IsTruncated>true</IsTruncated>", // without a marker, there is no next page
	}
	var aborted []string
	s := scriptedStore(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			aborted = append(aborted, r.URL.Query().Get("uploadId"))
			w.WriteHeader(http.StatusNoContent)
			return
		}
		page := pages[r.URL.Query().Get("key-marker")]
		fmt.Fprintf(w, "<ListMultipartUploadsResult>%s</ListMultipartUploadsResult>", page)
	})
	err := s.Sweep(t.Context(), time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC))
	if err != nil || !slices.Equal(aborted, []string{"old"}) {
		t.Errorf("aborted %q, with the error %v", aborted, err)
	}
}

func TestSweepOnServersThatListNoUploads(t *testing.T) {
	for _, answer := range []struct {
		status         int
		code           string
		requests       int
		fails, remains bool
	}{
		{http.StatusNotFound, "NoSuchUpload", 1, false, false}, // rclone
		{http.StatusNotImplemented, "NotImplemented", 1, true, true},
		{http.StatusMethodNotAllowed, "MethodNotAllowed", 1, true, true},
		{http.StatusInternalServerError, "InternalError", tries, true, false},
	} {
		requests := 0
		s := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
			requests++
			w.WriteHeader(answer.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", answer.code)
		})
		err := s.Sweep(t.Context(), time.Now())
		remains := errors.As(err, new(*backup.RemainsError))
		if (err != nil) != answer.fails || remains != answer.remains || requests != answer.requests {
			t.Errorf("%s, after %d requests: %v", answer.code, requests, err)
		}
	}
}

func TestLockedVersionsAreReported(t *testing.T) {
	for _, refusal := range []struct {
		status int
		code   string
		kept   bool
	}{
		{http.StatusForbidden, "AccessDenied", true},      // Amazon
		{http.StatusBadRequest, "InvalidRequest", true},   // MinIO
		{http.StatusBadRequest, "InvalidArgument", false}, // a server without versions
	} {
		s := scriptedStore(t, func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.Method == http.MethodHead:
				w.Header().Set("X-Amz-Version-Id", "v1")
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			case r.URL.Query().Has("versionId"):
				w.WriteHeader(refusal.status)
				fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", refusal.code)
			case r.Method == http.MethodDelete:
				w.WriteHeader(http.StatusNoContent)
			default:
				fmt.Fprint(w, "<ListMultipartUploadsResult/>")
			}
		})
		if err := s.Delete(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		err := s.Sweep(t.Context(), time.Now())
		reported := errors.As(err, new(*backup.RemainsError)) && strings.Contains(err.Error(), "object lock")
		if reported != refusal.kept || reported && !strings.Contains(err.Error(), refusal.code) {
			t.Errorf("%s: %v", refusal.code, err)
		}
	}
}

// With a part of a listing, the data of backups whose manifests are on later pages would count as strays.
func TestCancelledListingFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	s := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
		cancel()
		fmt.Fprint(w, "<ListBucketResult><Contents><Key>prod/a</Key></Contents><IsTruncated>true</IsTruncated>"+
			"<NextContinuationToken>a</NextContinuationToken></ListBucketResult>")
	})
	if objects, err := s.List(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("listed %v, with the error %v", objects, err)
	}
}
