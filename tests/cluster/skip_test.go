package cluster

import "testing"

func TestSkippedOnEtcd(t *testing.T) {
	t.Setenv("UPKEEP_ETCD", "/nonexistent")
	t.Run("skipped", func(t *testing.T) {
		Start(t, Members(1))
		t.Error("the test has run on Upkeep")
	})
}
