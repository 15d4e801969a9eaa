package kubernetes

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// containerVariable makes the test program start a container instead of running tests.
const containerVariable = "UPKEEP_TEST_CONTAINER"

// TestMain also lets more scenarios run at the same time than there are processors, because they mostly wait. The flag -parallel overrides this.
func TestMain(m *testing.M) {
	if text := os.Getenv(containerVariable); text != "" {
		var c container
		err := json.Unmarshal([]byte(text), &c)
		if err == nil {
			err = c.enter()
		}
		fmt.Fprintln(os.Stderr, "cannot start the container:", err)
		os.Exit(1)
	}
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// image contains the programs in /usr/bin. The first one is the entry point.
type image struct {
	programs []string
	user     int
}

// container describes a process with a root directory, a host name and process IDs of its own.
type container struct {
	Root, Hostname string
	ReadOnly       bool
	Mounts         []mount
	User, Group    int
	Groups         []int
	Args, Env      []string
}

type mount struct {
	From, To string
	ReadOnly bool
}

// command returns a command that starts the pod's container. If args is not empty, it replaces the entry point and the arguments.
func (p *pod) command(volumes map[string]string, address string, args ...string) (*exec.Cmd, error) {
	spec, context := p.Spec.Containers[0], p.Spec.SecurityContext
	image, found := p.plane.kubelet.images[spec.Image]
	if !found {
		return nil, fmt.Errorf("there is no image %s", spec.Image)
	}
	env, err := p.environment()
	if err != nil {
		return nil, err
	}
	c := container{
		Root: filepath.Join(p.dir, "root"), Hostname: p.Spec.Hostname, ReadOnly: spec.SecurityContext.ReadOnlyRootFilesystem, Args: args,
		User: cmp.Or(context.RunAsUser, image.user), Group: cmp.Or(context.RunAsGroup, image.user), Groups: []int{context.FSGroup},
	}
	if len(args) == 0 {
		if c.Args = slices.Clone(spec.Command); len(c.Args) == 0 {
			c.Args = []string{filepath.Base(image.programs[0])}
		}
		for _, arg := range spec.Args {
			c.Args = append(c.Args, expand(arg, env))
		}
	}
	for name, value := range env {
		c.Env = append(c.Env, name+"="+value)
	}
	for _, program := range image.programs {
		c.Mounts = append(c.Mounts, mount{program, "/usr/bin/" + filepath.Base(program), true})
	}
	for _, m := range spec.VolumeMounts {
		c.Mounts = append(c.Mounts, mount{volumes[m.Name], m.MountPath, m.ReadOnly})
	}
	domain := p.Metadata.Namespace + ".svc.cluster.local"
	err = errors.Join(
		os.MkdirAll(filepath.Join(c.Root, "etc"), 0o755),
		os.WriteFile(filepath.Join(c.Root, "etc", "hosts"),
			fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s.%s.%s %[2]s\n", address, c.Hostname, p.Spec.Subdomain, domain), 0o644),
		os.WriteFile(filepath.Join(c.Root, "etc", "resolv.conf"),
			fmt.Appendf(nil, "nameserver %s\nsearch %s svc.cluster.local cluster.local\noptions ndots:5\n", gateway, domain), 0o644),
	)
	text, _ := json.Marshal(c) // its fields can always be encoded
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = []string{containerVariable + "=" + string(text)}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWUTS, Unshareflags: unix.CLONE_NEWNS}
	return cmd, err
}

func (p *pod) environment() (map[string]string, error) {
	env := map[string]string{"PATH": "/usr/bin", "KUBERNETES_SERVICE_HOST": gateway, "KUBERNETES_SERVICE_PORT": apiPort}
	env["ETCD_ELECTION_TIMEOUT"] = "5000" // as in proc.Steady, unless the pod sets it
	spec := p.Spec.Containers[0]
	for _, from := range spec.EnvFrom {
		var source volumeSource
		source.Secret.Name, source.ConfigMap.Name = from.SecretRef.Name, from.ConfigMapRef.Name
		values, err := p.contents(source)
		if err != nil {
			return nil, err
		}
		for name, value := range values {
			env[name] = string(value)
		}
	}
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": p.Metadata.Namespace}
	for _, e := range spec.Env {
		env[e.Name] = expand(e.Value, env) + fields[e.ValueFrom.FieldRef.FieldPath]
	}
	return env, nil
}

var reference = regexp.MustCompile(`\$\(\w+\)`)

// expand replaces each $(NAME) by the value of the variable, if it exists.
func expand(text string, env map[string]string) string {
	return reference.ReplaceAllStringFunc(text, func(r string) string { return cmp.Or(env[r[2:len(r)-1]], r) })
}

// enter turns this process into the container. It returns only if this fails.
func (c container) enter() error {
	runtime.LockOSThread() // the signal at the death of the parent is a setting of the thread
	mounts := append([]mount{{From: c.Root}}, c.Mounts...)
	for _, libraries := range []string{"/lib", "/lib64"} { // for programs that were built with cgo
		if _, err := os.Stat(libraries); err == nil {
			mounts = append(mounts, mount{libraries, libraries, true})
		}
	}
	for _, m := range mounts {
		if err := m.bind(c.Root); err != nil {
			return fmt.Errorf("mount %s: %w", m.To, err)
		}
	}
	proc := filepath.Join(c.Root, "proc")
	err := errors.Join(os.MkdirAll(proc, 0o755), unix.Mount("proc", proc, "proc", 0, ""), unix.Sethostname([]byte(c.Hostname)))
	if c.ReadOnly {
		err = errors.Join(err, makeReadOnly(c.Root))
	}
	if err := errors.Join(err, unix.Chroot(c.Root), os.Chdir("/"), syscall.Setgroups(c.Groups), syscall.Setgid(c.Group), syscall.Setuid(c.User),
		unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)); err != nil {
		return err
	}
	return syscall.Exec("/usr/bin/"+filepath.Base(c.Args[0]), c.Args, c.Env)
}

func (m mount) bind(root string) error {
	to := filepath.Join(root, m.To)
	info, err := os.Stat(m.From)
	switch {
	case err != nil:
	case info.IsDir():
		err = os.MkdirAll(to, 0o755)
	default:
		err = errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, nil, 0o644))
	}
	if err == nil {
		err = unix.Mount(m.From, to, "", unix.MS_BIND, "")
	}
	if err == nil && m.ReadOnly {
		err = makeReadOnly(to)
	}
	return err
}

func makeReadOnly(mountPoint string) error {
	return unix.Mount("", mountPoint, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}
