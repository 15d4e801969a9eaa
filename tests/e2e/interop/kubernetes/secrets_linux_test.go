package kubernetes

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/tests/support/certs"
	"github.com/upkeep-kv/upkeep/tests/support/wait"
)

// rotateSecrets replaces the certificates and a password of a running cluster.
func (r *release) rotateSecrets() {
	values := `{tls: {certManager: {enabled: true}}, auth: {client: {enableAuthentication: true},
		rbac: {create: true, users: {shop: {password: %s, write: [/shop/]}}}}}`
	r.deploy(fmt.Sprintf(values, "first"))
	ca := certs.NewAuthority(r.t, "upkeep-ca")
	r.issue(ca)
	r.trust(ca)
	r.user, r.password = "root", r.secret(r.name, "etcd-root-password")
	r.has(3)
	r.ctl(0, "--user", "shop:first", "put", "/shop/a", "1")
	shop := *r
	shop.user, shop.password = "shop", "first"
	if err := shop.put("/other"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		r.t.Errorf("a put outside of the user's prefix: %v", err)
	}

	r.deploy(fmt.Sprintf(values, "second"))
	shop.password = "second"
	wait.ForSuccess(r.t, "the new password is valid", func() error { return shop.put("/shop/b") })
	shop.password = "first"
	if err := shop.put("/shop/c"); !errors.Is(err, rpctypes.ErrAuthFailed) {
		r.t.Errorf("a put with the old password: %v", err)
	}
	if r.secret(r.name, "etcd-root-password") != r.password {
		r.t.Error("the upgrade has changed the random password of root")
	}

	ca = certs.NewAuthority(r.t, "another-ca")
	r.issue(ca)
	r.trust(ca)
	r.awaitCertificates()
	r.has(3)
	if n := r.started(); n != 3 {
		r.t.Errorf("%d pods have started, want 3", n)
	}
	r.refusesPeer()
	// A new member can only connect to the others if they use the new certificates for peers, too.
	r.deleteWithVolumes(1)
	r.has(3)
}

// trust gives the clients of the test a certificate of the authority.
func (r *release) trust(ca *certs.Authority) {
	r.tls = ca.Client(r.t, ca.Issue(r.t, certs.Spec{CommonName: "nobody"}))
	r.tls.ServerName = "" // the name of the endpoint
}

// awaitCertificates waits until the kubelet has written the current certificates to the volumes of three pods.
func (r *release) awaitCertificates() {
	for n := range 3 {
		p := r.pod(n)
		for _, v := range p.Spec.Volumes {
			if !strings.HasSuffix(v.Name, "-tls") {
				continue
			}
			for _, name := range []string{"tls.crt", "tls.key", "ca.crt"} {
				path, want := filepath.Join(p.dir, "volumes", v.Name, name), r.secret(v.Secret.SecretName, name)
				wait.Until(r.t, path+" is up to date", func() bool {
					got, err := os.ReadFile(path)
					return err == nil && string(got) == want
				})
			}
		}
	}
}

func (r *release) put(key string) error {
	return r.with(r.serviceHost(), func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Put(ctx, key, "")
		return err
	})
}

// refusesPeer checks that a certificate of the right authority is not enough to connect as a member.
func (r *release) refusesPeer() {
	conn, err := r.dial(r.t.Context(), r.podHost(0)+":2380")
	must(r.t, err)
	defer conn.Close()
	config := r.tls.Clone()
	config.ServerName = r.podHost(0)
	secured := tls.Client(conn, config)
	_, _ = fmt.Fprint(secured, "GET /version HTTP/1.0\r\n\r\n") // the read returns the error, too
	if _, err := secured.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "bad certificate") {
		r.t.Errorf("a client at the port for members: %v", err)
	}
}

// secret returns a value of a Secret.
func (r *release) secret(name, key string) string {
	r.t.Helper()
	var secret struct{ Data map[string][]byte }
	must(r.t, r.call(r.t.Context(), http.MethodGet, "/api/v1/namespaces/"+r.namespace+"/secrets/"+name, nil, &secret))
	return string(secret.Data[key])
}

// issue does what cert-manager does: it writes a Secret for each Certificate.
func (r *release) issue(ca *certs.Authority) {
	var list struct {
		Items []struct {
			Spec struct {
				SecretName string
				DNSNames   []string
				IsCA       bool
			}
		}
	}
	must(r.t, r.call(r.t.Context(), http.MethodGet, "/apis/cert-manager.io/v1/namespaces/"+r.namespace+"/certificates", nil, &list))
	encoded := func(path string) string {
		text, err := os.ReadFile(path)
		must(r.t, err)
		return base64.StdEncoding.EncodeToString(text)
	}
	for _, c := range list.Items {
		if !c.Spec.IsCA {
			pair := ca.Issue(r.t, certs.Spec{DNS: c.Spec.DNSNames})
			r.run("kubectl", "apply", "--filename", r.file(fmt.Sprintf(
				`{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": %q}, "data": {"tls.crt": %q, "tls.key": %q, "ca.crt": %q}}`,
				c.Spec.SecretName, encoded(pair.CertFile), encoded(pair.KeyFile), encoded(ca.CertFile))))
		}
	}
}
