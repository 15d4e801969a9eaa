package s3

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/snapshot/backup"
)

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

func TestAdviceKeepsTheReasonOfTheServer(t *testing.T) {
	for _, c := range []struct{ code, message, advice string }{
		{"AccessDenied", "a policy demands TLS", "list, get, put and delete"},
		{"AccessDenied", "no policy allows kms:Decrypt", "kms:GenerateDataKey"},
		{"AllAccessDisabled", "the account is closed", "access is denied"},
		{"NoSuchBucket", "the tenant is unknown", "create it"},
		{"NoSuchKey", "it has expired", backup.ErrNotExist.Error()},
		{"InvalidAccessKeyId", "the key is disabled", "AWS_ACCESS_KEY_ID"},
		{"ExpiredToken", "since noon", "AWS_SESSION_TOKEN"},
		{"RequestTimeTooSkewed", "by an hour", "clocks"},
		{"QuotaExceeded", "too many objects", "free some space"},
		{"InvalidRegion", "not here", "region=NAME"},
		{"InvalidObjectState", "on tape", "--key prod/a --restore-request Days=7 --endpoint-url http://127.0.0.1:1"},
		{"KMS.DisabledException", "the key is disabled", "reading a"},
	} {
		s := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) {
			refuse(w, http.StatusForbidden, c.code, c.message)
		})
		_, err := s.Get(t.Context(), "a")
		for _, want := range []string{c.code, c.message, c.advice} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%q is missing in: %v", want, err)
			}
		}
		if errors.Is(err, backup.ErrArchived) != (c.code == "InvalidObjectState") {
			t.Errorf("wrong kind of error: %v", err)
		}
	}
}

func TestReasonOfAProxy(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusNotFound} {
		s := scriptedStore(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "rule 7", status) })
		if _, err := s.Get(t.Context(), "a"); !strings.Contains(fmt.Sprint(err), "rule 7") {
			t.Errorf("status %d: %v", status, err)
		}
	}
}
