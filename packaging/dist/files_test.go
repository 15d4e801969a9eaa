package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/upkeep-kv/upkeep/server/config"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func packaged(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", name))
	check(t, err)
	return string(text)
}

// TestUnit checks that systemd accepts every line of the unit file.
func TestUnit(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd is not installed")
	}
	unit := packaged(t, "service/upkeep.service")
	const program = "ExecStart=/usr/bin/upkeep " // replaced below, because systemd-analyze requires an installed program
	if !strings.Contains(unit, program) {
		t.Fatalf("the unit does not contain %s", program)
	}
	path := filepath.Join(t.TempDir(), "upkeep.service")
	check(t, os.WriteFile(path, []byte(strings.Replace(unit, program, "ExecStart=/bin/true ", 1)), 0o600))
	// Without --man=no, the command searches for the manual page upkeep(1).
	if said, err := exec.CommandContext(t.Context(), "systemd-analyze", "verify", "--man=no", path).CombinedOutput(); err != nil || strings.Contains(string(said), path) {
		t.Errorf("%v\n%s", err, said)
	}
}

// TestBootDoesNotWait checks that multi-user.target starts the service, but does not wait for it. A member without
// quorum may never become ready.
func TestBootDoesNotWait(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd is not installed")
	}
	// If the target waited for the service, this order would be a cycle.
	const later = "[Unit]\nDefaultDependencies=no\nAfter=multi-user.target\nBefore=upkeep.service\n" +
		"[Service]\nExecStart=/bin/true\n"
	dir := t.TempDir()
	for name, text := range map[string]string{
		"upkeep.service": strings.Replace(packaged(t, "service/upkeep.service"),
			"/usr/bin/upkeep ", "/bin/true ", 1),
		"later.service":     later,
		"multi-user.target": "[Unit]\nWants=upkeep.service later.service\n",
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	target := filepath.Join(dir, "multi-user.target")
	said, err := exec.CommandContext(t.Context(), "systemd-analyze", "verify", "--man=no", target).CombinedOutput()
	if err != nil || strings.Contains(string(said), "cycle") {
		t.Errorf("%v\n%s", err, said)
	}
}

// TestServiceConfiguration checks that the configuration file is valid, both unchanged and with its
// commented settings for a cluster of three members.
func TestServiceConfiguration(t *testing.T) {
	text := packaged(t, "service/upkeep.yaml")
	setting := regexp.MustCompile(`(?m)^#( *[a-z-]+:( |$))`)
	if len(setting.FindAllString(text, -1)) < 10 {
		t.Error("the file contains fewer than 10 commented settings")
	}
	all := setting.ReplaceAllString(text, "$1")
	certificate := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(certificate, nil, 0o600))
	all = regexp.MustCompile(`/etc/upkeep/\w+\.(crt|key)`).ReplaceAllString(all, certificate)
	for _, text := range []string{text, all} {
		path := filepath.Join(t.TempDir(), "upkeep.yaml")
		check(t, os.WriteFile(path, []byte(text), 0o600))
		cfg, err := config.Parse([]string{"--config-file", path}, nil)
		if err != nil {
			t.Errorf("%v\n%s", err, text)
			continue
		}
		if cfg.DataDir != "/var/lib/upkeep" || text == all && len(cfg.InitialCluster) != 3 {
			t.Errorf("data directory %s, initial cluster %v", cfg.DataDir, cfg.InitialCluster)
		}
		for _, w := range cfg.Warnings {
			if strings.Contains(w.String(), "unknown key") {
				t.Error(w)
			}
		}
	}
}

// TestStaticPod checks that the member's flags are valid, that its files are mounted, and that the
// probes use the address at which it responds.
func TestStaticPod(t *testing.T) {
	text := strings.NewReplacer("ADDRESS", "10.0.0.1", "NODE", "n1", "IMAGE", "upkeep").Replace(packaged(t, "service/static-pod.yaml"))
	type probe struct {
		HTTPGet struct {
			Host, Path string
			Port       int
		}
	}
	var pod struct {
		Kind string
		Spec struct {
			Containers []struct {
				Command                                     []string
				StartupProbe, ReadinessProbe, LivenessProbe probe
				VolumeMounts                                []struct{ Name, MountPath string }
			}
			Volumes []struct{ Name string }
		}
	}
	check(t, yaml.Unmarshal([]byte(text), &pod))
	if pod.Kind != "Pod" || len(pod.Spec.Containers) != 1 {
		t.Fatalf("want a Pod with one container, got %+v", pod)
	}
	member := pod.Spec.Containers[0]
	cfg, err := config.Parse(member.Command[1:], nil)
	check(t, err)
	// These are the flags with which kubeadm 1.34 starts etcd.
	kubeadm, err := config.Parse([]string{
		"--advertise-client-urls=https://10.0.0.1:2379", "--cert-file=/etc/kubernetes/pki/etcd/server.crt", "--client-cert-auth=true",
		"--data-dir=/var/lib/etcd", "--feature-gates=InitialCorruptCheck=true", "--initial-advertise-peer-urls=https://10.0.0.1:2380",
		"--initial-cluster=n1=https://10.0.0.1:2380", "--key-file=/etc/kubernetes/pki/etcd/server.key",
		"--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379", "--listen-metrics-urls=http://127.0.0.1:2381",
		"--listen-peer-urls=https://10.0.0.1:2380", "--name=n1", "--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt",
		"--peer-client-cert-auth=true", "--peer-key-file=/etc/kubernetes/pki/etcd/peer.key",
		"--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt", "--snapshot-count=10000",
		"--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt", "--watch-progress-notify-interval=5s",
	}, nil)
	check(t, err)
	if !reflect.DeepEqual(cfg, kubeadm) {
		t.Errorf("the settings differ from those of kubeadm:\n%+v\n%+v", cfg, kubeadm)
	}
	for _, p := range []probe{member.StartupProbe, member.ReadinessProbe, member.LivenessProbe} {
		if at := cfg.ListenMetricsURLs[0]; p.HTTPGet.Host != at.Hostname() || at.Port() != "2381" || p.HTTPGet.Port != 2381 || !strings.HasSuffix(p.HTTPGet.Path, "z") {
			t.Errorf("a probe uses %+v, but the member responds at %v", p.HTTPGet, at)
		}
	}
	mounts := map[string]string{}
	for _, m := range member.VolumeMounts {
		mounts[m.MountPath] = m.Name
	}
	for _, file := range []string{cfg.DataDir + "/x", cfg.ClientTLS.CertFile, cfg.ClientTLS.KeyFile, cfg.PeerTLS.TrustedCAFile} {
		if mounts[filepath.Dir(file)] == "" {
			t.Errorf("%s is not mounted", file)
		}
	}
}
