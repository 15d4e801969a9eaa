package statefulset

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestUnblockRollout(t *testing.T) {
	const (
		blocked = `{"metadata": {"generation": 2}, "spec": {"replicas": 3, "updateStrategy": {"rollingUpdate": {"partition": 0}}},
			"status": {"observedGeneration": 2, "readyReplicas": 0, "updatedReplicas": 1, "updateRevision": "new"}}`
		running    = `"state": {"running": {}}`
		noImage    = `"state": {"waiting": {"reason": "ImagePullBackOff"}}`
		crashing   = `"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "restartCount": 4, "lastState": {"terminated": {}}`
		restarting = `"state": {"waiting": {"reason": "ContainerCreating"}}, "lastState": {"terminated": {}}`
	)
	// The fields of a pod, without its name. The volume is a claim, and a sidecar always runs.
	with := func(revision, container string) string {
		return fmt.Sprintf(`"labels": {"controller-revision-hash": %q}}, "spec": {"volumes": [{"name": "data", "persistentVolumeClaim": {}}]},
			"status": {"containerStatuses": [{"name": "proxy", %s}, {"name": "upkeep", %s}]}`, revision, running, container)
	}
	changed := func(text, from, to string) string { return strings.Replace(text, from, to, 1) }
	for _, c := range []struct {
		why               string
		set, others, last string // the defaults describe a corrected image that has reached the last pod
		deleted           string
	}{
		{why: "a wrong image", deleted: "store-0 store-1"},
		{why: "no node is large enough", others: `"labels": {}}, "status": {"phase": "Pending"}`, deleted: "store-0 store-1"},
		{why: "a wrong setting", others: with("old", crashing), deleted: "store-0 store-1"},
		{why: "a partition", set: changed(blocked, `"partition": 0`, `"partition": 1`), deleted: "store-1"},
		{why: "the data would be lost", others: changed(with("old", crashing), "persistentVolumeClaim", "emptyDir")},
		{why: "the count was reset", others: changed(with("old", noImage), "persistentVolumeClaim", "emptyDir")},
		{why: "the status was lost", others: `"labels": {}}, "spec": {"nodeName": "n"}, "status": {"phase": "Pending"}`},
		{why: "the members run", others: with("old", running)},
		{why: "the nodes restart", others: with("old", restarting)},
		{why: "the pods have the current template", others: with("new", noImage)},
		{why: "the pods are being deleted", others: `"deletionTimestamp": "now", ` + with("old", noImage)},
		{why: "the current template fails, too", last: with("new", noImage)},
		{why: "a pod is ready", set: changed(blocked, `"readyReplicas": 0`, `"readyReplicas": 1`)},
		{why: "the status is outdated", set: changed(blocked, `"generation": 2`, `"generation": 3`)},
		{why: "the operator replaces the pods", set: changed(blocked, `"rollingUpdate": {"partition": 0}`, `"type": "OnDelete"`)},
	} {
		t.Run(c.why, func(t *testing.T) {
			deleted := make(chan string, 3)
			s := servedBy(t, func(w http.ResponseWriter, r *http.Request) {
				name, fields := path.Base(r.URL.Path), cmp.Or(c.others, with("old", noImage))
				if name == "store-2" {
					fields = cmp.Or(c.last, with("new", running))
				}
				switch r.Method + " " + path.Dir(r.URL.Path) {
				case "GET /apis/apps/v1/namespaces/shop/statefulsets":
					fmt.Fprint(w, cmp.Or(c.set, blocked))
				case "GET /api/v1/namespaces/shop/pods":
					fmt.Fprintf(w, `{"metadata": {"name": %q, "uid": "u", "resourceVersion": "7", %s}`, name, fields)
				case "DELETE /api/v1/namespaces/shop/pods":
					if body, _ := io.ReadAll(r.Body); string(body) != `{"preconditions":{"resourceVersion":"7","uid":"u"}}` {
						t.Errorf("%s is deleted with the options %s", name, body)
					}
					deleted <- name
					fmt.Fprint(w, "{}")
				default:
					t.Errorf("unexpected request: %s %s", r.Method, r.URL)
				}
			})
			err := s.replaceBroken(t.Context())
			var names []string
			for len(deleted) > 0 {
				names = append(names, <-deleted)
			}
			if got := strings.Join(names, " "); got != c.deleted || err != nil {
				t.Errorf("deleted %q with the error %v, want %q", got, err, c.deleted)
			}
		})
	}
}

// The role of an earlier chart allows only to read the number of replicas.
func TestUnblockRolloutWithoutPermission(t *testing.T) {
	s := servedBy(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	core, logs := observer.New(zap.InfoLevel)
	s.logger = zap.New(core)
	s.UnblockRollout(t.Context())
	s.UnblockRollout(t.Context())
	if logs.Len() != 1 || logs.FilterMessageSnippet("kubectl delete pod").Len() != 1 {
		t.Errorf("the log is %v, want one line with the command", logs.All())
	}
}
