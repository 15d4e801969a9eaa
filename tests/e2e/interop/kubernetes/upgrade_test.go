package kubernetes

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/tests/proc"
)

// chartWith returns a copy of the chart that finds the given StatefulSet without an API server. Its field service
// stands for the headless Service. Secrets and ConfigMaps exist if their names begin with "existing". The copy also
// renders its notes, in a ConfigMap.
func chartWith(t *testing.T, installed string) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join(proc.Root(t), chart))))
	for name, text := range map[string]string{
		"_lookup.tpl": fmt.Sprintf(`{{ define "upkeep.installed" }}{{ fromYaml %q | toJson }}{{ end }}
			{{ define "upkeep.installedService" }}{{ (fromYaml %[1]q).service | default dict | toJson }}{{ end }}
			{{ define "upkeep.exists" }}{{ if hasPrefix "existing" (last .) }}true{{ end }}{{ end }}`,
			installed),
		"notes.yaml": `{kind: ConfigMap, data: {notes: ` +
			`{{ include (print .Template.BasePath "/NOTES.txt") . | quote }} }}`,
	} {
		must(t, os.WriteFile(filepath.Join(dir, "templates", name), []byte(text), 0o600))
	}
	return dir
}

// Tools such as Flux leave links out when they take a chart from a repository.
func TestChartHasNoLinks(t *testing.T) {
	must(t, filepath.WalkDir(filepath.Join(proc.Root(t), chart), func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type()&fs.ModeSymlink != 0 {
			t.Errorf("%s is a symbolic link", path)
		}
		return err
	}))
}

// TestUpgrades renders the chart for a StatefulSet that exists already, and for OpenShift.
func TestUpgrades(t *testing.T) {
	const (
		claims = "volumeClaimTemplates: [{spec: {accessModes: [ReadWriteOnce], " +
			"resources: {requests: {storage: 8Gi}}}}]"
		scaled = "{metadata: {annotations: {upkeep/replica-count: '3'}}, spec: {replicas: 5, " + claims + "}}"
		users  = "{spec: {replicas: 3, template: {spec: {containers: [{env: [{name: UPKEEP_USERS_FILE}]}]}}, " +
			claims + "}}"
		fixed   = "spec: {replicas: 3, template: {spec: {securityContext: {runAsUser: 1001}}}, " + claims + "}"
		open    = "service: {metadata: {name: a}}"
		closed  = "service: {metadata: {annotations: {upkeep/clients: restricted}}}"
		serving = "{status: {readyReplicas: 2}, spec: {template: {spec: {containers: [{name: upkeep}]}}, " +
			claims + "}}"
		withTLS   = "auth: {client: {secureTransport: true, existingSecret: %s}}"
		withExtra = "{extraEnvVars: [{name: %s, value: /extra/file}], extraVolumes: [{name: extra, %s}], " +
			"extraVolumeMounts: [{name: extra, mountPath: /extra}]}"
		adapt = "global: {compatibility: {openshift: {adaptSecurityContext: %s}}}"
	)
	changed := func(from, to string) string { return strings.Replace(scaled, from, to, 1) }
	for _, c := range []struct {
		why, installed, values string
		openshift, refused     bool
		contains, lacks        string
	}{
		{why: "the size of kubectl scale stays", installed: scaled, contains: "replicas: 5"},
		{why: "the notes say so", installed: scaled, contains: "was scaled to 5 replicas"},
		{why: "another replicaCount applies", installed: scaled, values: "replicaCount: 7", contains: "replicas: 7", lacks: "was scaled"},
		{why: "no permission for foreign pods", installed: "{}", values: "replicaCount: 0", lacks: "[pods]"},

		{why: "larger volumes", installed: scaled, values: "persistence: {size: 10Gi}", refused: true, contains: `{"storage": "10Gi"}`},
		{why: "smaller volumes", installed: scaled, values: "persistence: {size: 8G}", refused: true, contains: "volumes cannot shrink"},
		{why: "another unit", installed: changed("8Gi", "1536Mi"), values: "persistence: {size: 1.5Gi}"},
		{why: "no unit", installed: scaled, values: "persistence: {size: 8589934592}"},
		{why: "another class", installed: scaled, values: "persistence: {storageClass: fast}", refused: true, contains: "--cascade=orphan"},
		{why: "still no class", installed: changed("accessModes", "storageClassName: '', accessModes"), values: "persistence: {storageClass: '-'}"},
		{why: "no more volumes", installed: scaled, values: "persistence: {enabled: false}", refused: true, contains: "persistence.enabled cannot change"},
		{why: "still no volumes", installed: "spec: {replicas: 3}", values: "persistence: {enabled: false}"},

		{why: "passwords stay", installed: users, contains: "auth disable"},
		{why: "there were no passwords", installed: scaled, lacks: "auth disable"},

		{why: "clients would be cut off", installed: open, refused: true, contains: "set auth.rbac.create to true"},
		{why: "clients stay", installed: open, values: "auth: {rbac: {create: false}}",
			contains: "http://0.0.0.0:2379"},
		{why: "clients get passwords", installed: open, values: "auth: {rbac: {create: true}}", lacks: "0.0.0.0:2379"},
		{why: "labels admit clients", installed: open, values: "networkPolicy: {allowExternal: false}"},
		{why: "labels without a policy", installed: open,
			values:  "networkPolicy: {allowExternal: false, enabled: false}",
			refused: true},
		{why: "there were no clients", installed: closed, contains: "serves only its own pods", lacks: "0.0.0.0:2379"},
		{why: "no password in a command", installed: "{}", values: "auth: {rbac: {create: true}}",
			contains: "exec -it upkeep-0 -- upkeepctl --user root put"},

		{why: "a trial of the settings", installed: serving, contains: "- config\n"},
		{why: "a Secret may not exist yet", installed: serving, contains: "[--version]",
			values: "extraEnvVars: [{name: A, valueFrom: {secretKeyRef: {name: a, key: a}}}]"},
		{why: "the trial reads certificates", installed: serving, values: fmt.Sprintf(withTLS, "existing"),
			contains: `volumes: [{"name":"client-tls","secret":{"secretName":"existing"}}]`},
		{why: "certificates may not exist yet", installed: serving, values: fmt.Sprintf(withTLS, "new"),
			contains: "[--version]"},
		{why: "the trial reads a config file", installed: serving,
			values:   fmt.Sprintf(withExtra, "ETCD_CONFIG_FILE", "configMap: {name: existing}"),
			contains: `volumeMounts: [{"mountPath":"/extra","name":"extra"}]`},
		{why: "a config file may not exist yet", installed: serving, contains: "[--version]",
			values: fmt.Sprintf(withExtra, "ETCD_CONFIG_FILE", "configMap: {name: new}")},
		{why: "the trial needs no WAL", installed: serving, contains: "volumes: []",
			values: fmt.Sprintf(withExtra, "ETCD_WAL_DIR", "persistentVolumeClaim: {claimName: existing}")},
		{why: "the users come after the trial", installed: serving, values: "auth: {rbac: {create: true}}",
			contains: "- config\n", lacks: "        - name: UPKEEP_USERS_FILE\n          value: /"},
		{why: "no trial delays a repair", installed: strings.Replace(serving, "2", "0", 1), lacks: "trial-upkeep"},

		{why: "OpenShift assigns the IDs", installed: "{}", values: "containerSecurityContext: {runAsUser: 1001}", openshift: true, lacks: "1001"},
		{why: "OpenShift has refused the pods", installed: "{" + fixed + "}", openshift: true, contains: "runAsNonRoot: true", lacks: "1001"},
		{why: "OpenShift has accepted the pods", installed: "{status: {replicas: 3}, " + fixed + "}", openshift: true, contains: "runAsUser: 1001"},
		{why: "forced", installed: "{}", values: fmt.Sprintf(adapt, "force"), lacks: "1001"},
		{why: "disabled", installed: "{}", values: fmt.Sprintf(adapt, "disabled"), openshift: true, contains: "runAsUser: 1001"},
	} {
		args := []string{"template", "upkeep", chartWith(t, c.installed)}
		if c.openshift {
			args = append(args, "--api-versions=security.openshift.io/v1")
		}
		out, err := helm(t, c.values, args...)
		if (err != nil) != c.refused || !strings.Contains(out, c.contains) || c.lacks != "" && strings.Contains(out, c.lacks) {
			t.Errorf("%s: error %v, and the output must contain %q, but not %q:\n%.1000s", c.why, err, c.contains, c.lacks, out)
		}
	}
}
