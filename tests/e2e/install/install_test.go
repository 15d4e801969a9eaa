package install

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/upkeep-kv/upkeep/tests/proc"
	"github.com/upkeep-kv/upkeep/tests/support/certs"
)

const root = "../../.." // directory of the module

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// made returns the path of the only file in UPKEEP_DIST that matches the pattern.
func made(t *testing.T, pattern string) string {
	t.Helper()
	dist := os.Getenv("UPKEEP_DIST")
	if dist == "" {
		t.Skip("UPKEEP_DIST is not set; run make test-dist")
	}
	found, err := filepath.Glob(filepath.Join(dist, pattern))
	check(t, err)
	if len(found) != 1 {
		t.Fatalf("%s matches %v, want exactly one file", pattern, found)
	}
	return absolute(t, found[0])
}

// run runs a command with a timeout of ten minutes and returns its output.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = dir
	return proc.Run(t, cmd)
}

// TestSameBytes checks that builds are reproducible: building the same commit in another directory must give identical
// files.
func TestSameBytes(t *testing.T) {
	first, err := os.ReadFile(made(t, "SHA256SUMS"))
	check(t, err)
	var platforms []string
	for _, archive := range regexp.MustCompile(`-(\w+)-(\w+)\.(tar\.gz|zip)\n`).FindAllStringSubmatch(string(first), -1) {
		platforms = append(platforms, archive[1]+"/"+archive[2])
	}
	dir, _ := archived(t)
	if changed := run(t, root, "git", "status", "--porcelain", "--untracked-files=no"); changed != "" {
		t.Skipf("the checkout has uncommitted changes:\n%s", changed)
	}
	run(t, dir, "make", "dist", "PLATFORMS="+strings.Join(platforms, " "))
	again := filepath.Join(dir, "bin", "dist")
	second, err := os.ReadFile(filepath.Join(again, "SHA256SUMS"))
	check(t, err)
	if !bytes.Equal(first, second) {
		t.Errorf("the second build has other checksums; first:\n%ssecond:\n%s", first, second)
	}
	run(t, again, "sha256sum", "--check", "--quiet", "SHA256SUMS")
}

// TestDebianPackage installs the package on a temporary copy of this machine and uses it as an operator would.
func TestDebianPackage(t *testing.T) {
	pkg := made(t, "*_"+runtime.GOARCH+".deb")
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("dpkg is not installed")
	}
	t.Log(isolated(t, "testdata/debian.sh", pkg))
}

// TestImage runs the programs in the container image, without a container engine. They run as the user of the image,
// and see only the files of the image.
func TestImage(t *testing.T) {
	t.Log(isolated(t, "testdata/image.sh", made(t, "image"), runtime.GOARCH))
}

// TestService boots systemd on a temporary copy of this machine and runs the service of the package there.
func TestService(t *testing.T) {
	pkg := made(t, "*_"+runtime.GOARCH+".deb")
	proc.Needs(t, "systemd-nspawn", "dpkg")
	if mounts, err := os.ReadFile("/proc/mounts"); err != nil || !bytes.Contains(mounts, []byte(" cgroup2 ")) {
		t.Skipf("this machine does not use cgroup v2: %v", err)
	}
	t.Log(isolated(t, "testdata/systemd.sh", pkg, absolute(t, "testdata/service.sh")))
}

// TestContainer builds the image with Podman and runs it as the documentation describes.
func TestContainer(t *testing.T) {
	image := made(t, "image")
	proc.Needs(t, "podman")
	t.Log(isolated(t, "testdata/podman.sh", absolute(t, "testdata/container.sh"), image))
}

// TestStaticPod runs etcd with the settings that kubeadm uses, and then replaces it with the static pod of Upkeep,
// which must keep the data.
func TestStaticPod(t *testing.T) {
	image := made(t, "image")
	proc.Needs(t, "podman", "catatonit")
	etcd, pki := proc.Peer(t, "etcd-3.5"), t.TempDir()
	ca := certs.NewAuthority(t, "etcd-ca")
	copies := map[string]string{"ca.crt": ca.CertFile}
	for _, name := range []string{"server", "peer"} {
		pair := ca.Issue(t, certs.Spec{CommonName: "n1", DNS: []string{"n1", "localhost"}, IPs: []string{"10.0.0.1", "127.0.0.1", "::1"}})
		copies[name+".crt"], copies[name+".key"] = pair.CertFile, pair.KeyFile
	}
	for name, from := range copies {
		text, err := os.ReadFile(from)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(pki, name), text, 0o600))
	}
	t.Log(isolated(t, "testdata/podman.sh", absolute(t, "testdata/pod.sh"), absolute(t, root+"/packaging/service/static-pod.yaml"), etcd, pki,
		image, runtime.GOARCH))
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	check(t, err)
	return path
}

// isolated runs a script as root in new namespaces for mounts, processes and the network. There, all ports are free and
// changes to the mounts do not affect the machine.
func isolated(t *testing.T, script string, args ...string) string {
	t.Helper()
	own := []string{"--mount", "--pid", "--fork", "--kill-child", "--net"}
	if out, err := exec.CommandContext(t.Context(), "unshare", append(own, "mount", "-t", "tmpfs", "none", t.TempDir())...).CombinedOutput(); err != nil {
		t.Skipf("this user may not create namespaces: %s", out)
	}
	return run(t, t.TempDir(), "unshare", append(append(own, "sh", "-eu", absolute(t, script)), args...)...)
}

// TestGitArchive checks that both programs can be built from sources without a git repository, and that upkeep still
// prints its commit.
func TestGitArchive(t *testing.T) {
	made(t, "SHA256SUMS")
	dir, commit := archived(t)
	run(t, dir, "make", "build")
	if version := run(t, dir, "bin/upkeep", "--version"); !strings.Contains(version, "Git SHA: "+commit[:9]+"\n") {
		t.Errorf("the version does not contain commit %s:\n%s", commit, version)
	}
}

// archived unpacks `git archive` of the last commit into a new directory. It returns the directory and the commit hash.
func archived(t *testing.T) (dir, commit string) {
	t.Helper()
	hash, err := exec.CommandContext(t.Context(), "git", "-C", root, "rev-parse", "HEAD").Output()
	if err != nil {
		t.Skip("not in a git checkout")
	}
	dir = t.TempDir()
	run(t, root, "git", "archive", "--output", filepath.Join(dir, "source.tar"), "HEAD")
	run(t, dir, "tar", "-xf", "source.tar")
	return dir, strings.TrimSpace(string(hash))
}
