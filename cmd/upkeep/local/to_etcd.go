package local

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/server/cluster/migration"
	"github.com/upkeep-kv/upkeep/server/state/membership"
)

// gainsEtcd reports whether a member that ran Upkeep in the last plan runs etcd in the next one.
func gainsEtcd(last, next localcluster.Plan) bool {
	return slices.ContainsFunc(last.Specs(), func(s localcluster.Spec) bool {
		return last.Programs[s.Number] == "" && next.Programs[s.Number] != ""
	})
}

var etcdVersion = regexp.MustCompile(`(?m)^etcd Version: (3\.[5-7])\.`)

// migrateForEtcd converts the directories of all members for the oldest etcd among them, if there is one.
func migrateForEtcd(ctx context.Context, plan localcluster.Plan) error {
	oldest := ""
	for _, s := range plan.Specs() {
		program := plan.Programs[s.Number]
		if program == "" {
			continue
		}
		output, _ := exec.CommandContext(ctx, program, "--version").Output() // after an error, nothing matches
		found := etcdVersion.FindStringSubmatch(string(output))
		if found == nil {
			return fmt.Errorf("--etcd: %s --version does not report etcd 3.5, 3.6 or 3.7; choose another program", program)
		}
		if version := found[1] + ".0"; oldest == "" || membership.OlderVersion(version, oldest) {
			oldest = version
		}
	}
	if oldest == "" {
		return nil
	}
	for _, s := range plan.Specs() {
		o := migration.Options{DataDir: s.DataDir, Version: oldest, Logger: zap.NewNop()}
		if err := migration.Run(ctx, o); err != nil {
			return fmt.Errorf("converting %s for etcd: %w", s.Name, err)
		}
	}
	return nil
}
