// Package added waits until a cluster of processes is ready for the start of a new member.
package added

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// Await waits until each of the running members knows the member with a peer URL. A new member of etcd asks only one of them, in the same way as
// this function, and exits if that one has not applied the addition yet.
func Await(t testing.TB, peerURL string, running ...*proc.Member) {
	t.Helper()
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, m := range running {
		wait.ForSuccess(t, m.Name+" knows the new member", func() error {
			response, err := client.Get(m.PeerURL + "/members")
			if err != nil {
				return err
			}
			defer response.Body.Close()
			list, err := io.ReadAll(response.Body)
			if err == nil && !strings.Contains(string(list), strconv.Quote(peerURL)) {
				return fmt.Errorf("its members are %s", list)
			}
			return err
		})
	}
}
