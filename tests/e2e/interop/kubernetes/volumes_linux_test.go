package kubernetes

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/upkeep-kv/upkeep/internal/routine"
)

// provision creates a PersistentVolume for each claim, until the test ends.
func (p *plane) provision() {
	for done := map[string]bool{}; routine.Sleep(p.ctx, 100*time.Millisecond) == nil; {
		for _, c := range p.claims.all() {
			m := c.Metadata
			if done[m.UID] {
				continue
			}
			modes, _ := json.Marshal(c.Spec.AccessModes) // strings can always be encoded
			done[m.UID] = p.call(p.ctx, http.MethodPost, "/api/v1/persistentvolumes", fmt.Appendf(nil, `{"metadata": {"name": %q}, "spec": {
				"capacity": %s, "accessModes": %s, "hostPath": {"path": %q}, "claimRef": {"namespace": %q, "name": %q, "uid": %[1]q}}}`,
				m.UID, c.Spec.Resources.Requests, modes, p.claimDir(c), m.Namespace, m.Name), nil) == nil
		}
	}
}

func (p *plane) claimDir(c claimObject) string {
	return filepath.Join(p.dir, "volumes", c.Metadata.UID)
}

// prepareVolumes returns the directory of each volume. It returns an error if a claim, a Secret or a ConfigMap does not exist yet.
func (p *pod) prepareVolumes() (map[string]string, error) {
	dirs := map[string]string{}
	for _, v := range p.Spec.Volumes {
		dir := filepath.Join(p.dir, "volumes", v.Name)
		if name := v.PersistentVolumeClaim.ClaimName; name != "" {
			claim, found := p.plane.claims.get(p.Metadata.Namespace, name)
			if !found {
				return nil, fmt.Errorf("claim %s does not exist", name)
			}
			dir = p.plane.claimDir(claim)
		}
		if err := errors.Join(os.MkdirAll(dir, 0o700), shareWith(p.Spec.SecurityContext, dir)); err != nil {
			return nil, err
		}
		dirs[v.Name] = dir
	}
	return dirs, p.refreshVolumes()
}

// shareWith gives the group of a pod access to all files in a volume. With OnRootMismatch, it does nothing if the directory has this group already.
func shareWith(pod securitySpec, dir string) error {
	group := pod.FSGroup
	if info, err := os.Stat(dir); err != nil || pod.FSGroupChangePolicy == "OnRootMismatch" && int(info.Sys().(*syscall.Stat_t).Gid) == group {
		return err
	}
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		mode := info.Mode() | 0o660
		if info.IsDir() {
			mode |= 0o110 | fs.ModeSetgid
		}
		return errors.Join(os.Chown(path, -1, group), os.Chmod(path, mode))
	})
}

// refreshVolumes writes the current contents of Secrets and ConfigMaps. Unlike the real kubelet, it replaces one file after the other.
func (p *pod) refreshVolumes() error {
	for _, v := range p.Spec.Volumes {
		files := map[string][]byte{}
		for _, source := range append([]volumeSource{v.volumeSource}, v.Projected.Sources...) {
			more, err := p.contents(source)
			if err != nil {
				return err
			}
			maps.Copy(files, more)
		}
		for name, content := range files {
			path := filepath.Join(p.dir, "volumes", v.Name, name)
			if before, err := os.ReadFile(path); err == nil && bytes.Equal(before, content) {
				continue
			}
			if err := errors.Join(os.WriteFile(path+".new", content, 0o644), os.Rename(path+".new", path)); err != nil {
				return err
			}
		}
	}
	return nil
}

// contents returns the files of a Secret, a ConfigMap or a service account.
func (p *pod) contents(source volumeSource) (files map[string][]byte, err error) {
	m := p.Metadata
	if source.ServiceAccountToken != nil {
		if p.account.Status.Token == "" {
			err = p.plane.call(p.plane.ctx, http.MethodPost, "/api/v1/namespaces/"+m.Namespace+"/serviceaccounts/"+p.Spec.ServiceAccountName+"/token",
				fmt.Appendf(nil, `{"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": %q, "uid": %q}}}`, m.Name, m.UID), &p.account)
		}
		return map[string][]byte{"token": []byte(p.account.Status.Token), "namespace": []byte(m.Namespace)}, err
	}
	name, from := source.ConfigMap.Name, p.plane.maps
	if name == "" {
		name, from = source.Secret.Name+source.Secret.SecretName, p.plane.secrets
	}
	object, found := from.get(m.Namespace, name)
	if name != "" && !found {
		return nil, fmt.Errorf("%s does not exist", name)
	}
	files = map[string][]byte{}
	for key, value := range object.Data {
		if files[key] = []byte(value); from == p.plane.secrets {
			if files[key], err = base64.StdEncoding.DecodeString(value); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}
