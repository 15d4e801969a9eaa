package kubernetes

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/upkeep-kv/upkeep/server"
	"github.com/upkeep-kv/upkeep/tests/proc"
)

var rewrite = flag.Bool("rewrite", false, "write the plain manifests again")

// Paths from the root directory of the project.
const (
	chart     = "packaging/kubernetes/upkeep"
	manifests = "packaging/kubernetes/upkeep.yaml"
	manual    = "docs/kubernetes.md"
)

// tool returns the path of a program. It skips the test if the program is not installed.
func tool(t *testing.T, name string) string {
	t.Helper()
	for _, candidate := range []string{filepath.Join(proc.Root(t), "bin", "kubernetes", "bin", name), name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	t.Skipf("%s is not installed; .ci/install shows how to install it", name)
	return ""
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(proc.Root(t), path))
	must(t, err)
	return string(text)
}

// blocks returns the blocks of code in the manual that have the given language.
func blocks(t *testing.T, language string) (all []string) {
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(read(t, manual), -1) {
		all = append(all, found[1])
	}
	return all
}

// render returns the manifests for the given values, or the output of helm if it fails.
func render(t *testing.T, values string) (string, error) {
	return helm(t, values, "template", "upkeep", chart)
}

// helm is like render, for any command.
func helm(t *testing.T, values string, args ...string) (string, error) {
	cmd := exec.Command(tool(t, "helm"), append(args, "--values", "-")...)
	var failure bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = proc.Root(t), strings.NewReader(values), &failure
	cmd.Env = append(cmd.Environ(), "GOGC=off")
	out, err := cmd.Output()
	if err != nil {
		return failure.String(), err
	}
	return string(out), nil
}

// The plain manifests are the chart with its defaults.
func TestManifests(t *testing.T) {
	out, err := render(t, "")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := "# A cluster of three members, for `kubectl apply --filename`; see docs/kubernetes.md.\n" +
		"# Written from the chart by: go test ./tests/e2e/interop/kubernetes -run TestManifests -rewrite\n" +
		regexp.MustCompile(`(?m)^(# Source: .*)?\n`).ReplaceAllString(out, "") // versions of Helm differ in these lines
	if *rewrite {
		must(t, os.WriteFile(filepath.Join(proc.Root(t), manifests), []byte(want), 0o644))
	}
	if read(t, manifests) != want {
		t.Errorf("%s is outdated: run go test ./tests/e2e/interop/kubernetes -run TestManifests -rewrite", manifests)
	}
	if !strings.Contains(want, "upkeep:"+server.Version+`"`) {
		t.Errorf("the chart does not use the image of version %s: correct %s/Chart.yaml", server.Version, chart)
	}
}

func TestValues(t *testing.T) {
	for _, c := range []struct {
		values, contains string
		refused          bool
	}{
		{values: "quotaBackendBytes: 4294967296", contains: `value: "4294967296"`},
		{values: "image: {registry: r.example, repository: a/b, digest: 'sha256:1'}", contains: `image: "r.example/a/b@sha256:1"`},
		{values: "{global: {imageRegistry: r.example}, image: {repository: bitnami/etcd, tag: 3.5.0}}", contains: `"r.example/upkeep-kv/upkeep:` + server.Version},
		{values: "image: {pullSecrets: [a, {name: b}]}", contains: "- name: \"a\"\n        - name: \"b\""},
		{values: "persistence: {storageClass: '-'}", contains: `storageClassName: ""`},
		{values: "pdb: {maxUnavailable: ''}", contains: "maxUnavailable: 1"},
		{values: "auth: {rbac: {create: false, rootPassword: unused}}", contains: "kind: StatefulSet"},
		{values: "service: {port: 1234}", contains: "port: 1234, targetPort: client"},
		{values: `auth: {rbac: {create: true, rootPassword: "a: #'\"\n"}}`, contains: `"YTogIyciCg=="`},
		{values: "auth: {rbac: {create: true, rootPassword: 12345678}}", contains: `"MTIzNDU2Nzg="`},
		{values: "image: {tag: 20261226}", contains: `upkeep:20261226"`},
		{values: "image: {tag: 0.4}", contains: `upkeep:0.4"`},
		{values: "auth: {rbac: {create: true, rootPassword: 1.5}}", contains: `"MS41"`},
		{values: "serviceAccount: {annotations: {eks.amazonaws.com/role-arn: a}}", contains: "  annotations:\n    eks.amazonaws.com/role-arn: a\n"},
		{values: "startFromSnapshot: {enabled: true, existingClaim: a, snapshotFilename: b}", contains: "fsGroupChangePolicy: Always"},
		{values: "networkPolicy: {istioAmbient: true}", contains: "{port: 2380}, {port: 15008}]"},
		{values: "networkPolicy: {istioAmbient: true}", contains: "[{port: 2379}, {port: 15008}]"},
		{values: "networkPolicy: {istioAmbient: true}", contains: `notPrincipals: ["*/ns/default/sa/upkeep"]`},
		{values: "networkPolicy: {istioAmbient: true, enabled: false}", refused: true, contains: "no effect without networkPolicy.enabled"},
		{values: "global: {compatibility: {openshift: {adaptSecurityContext: true}}}", refused: true, contains: "must be auto, force or disabled"},
		{values: "replicaCount: three", refused: true, contains: "replicaCount is three, and must be a number"},
		{values: "fullnameOverride: " + strings.Repeat("a", 53), refused: true, contains: "too long for a StatefulSet"},
		{values: "auth: {rbac: {users: {a: {}}}}", refused: true, contains: "no effect without auth.rbac.create"},
		{values: "auth: {rbac: {create: true, users: {a/b: {}}}}", refused: true, contains: `cannot contain "a/b"`},
		{values: "auth: {peer: {secureTransport: true, useAutoTLS: true}}", refused: true, contains: "auth.peer.secureTransport needs a certificate"},
		{values: "auth: {client: {enableAuthentication: true}}", refused: true, contains: "no effect without TLS"},
		{values: "auth: {rbac: {rootPassword: secret}}", refused: true, contains: "set auth.rbac.create to true or false"},
		{values: "auth: {rbac: {create: true, users: {a: {raed: [x]}}}}", refused: true, contains: "auth.rbac.users.a.raed is invalid"},
		{values: "auth: {rbac: {create: true, users: {a: {write: /a}}}}", refused: true, contains: "auth.rbac.users.a.write is invalid"},
		{values: "autoCompactionMode: revision", refused: true, contains: "must be a number of revisions"},
		{values: "backup: {to: /backups/a}", refused: true, contains: "set backup.existingClaim"},
		{values: "startFromSnapshot: {enabled: true, existingClaim: a}", refused: true, contains: "needs either from, or existingClaim and snapshotFilename"},
		{values: "startFromSnapshot: {from: /backups/a}", refused: true, contains: "no effect without startFromSnapshot.enabled"},
		{values: "disasterRecovery: {enabled: true}", refused: true, contains: "set backup.to or backup.existingClaim"},
		{values: "configuration: 'a: b'", refused: true, contains: "put the settings into extraEnvVars"},
	} {
		if out, err := render(t, c.values); (err != nil) != c.refused || !strings.Contains(out, c.contains) {
			t.Errorf("%s: error %v, and the output does not contain %q:\n%.1000s", c.values, err, c.contains, out)
		}
	}
}
