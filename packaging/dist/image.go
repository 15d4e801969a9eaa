package main

import (
	"encoding/pem"
	"os"
	"path/filepath"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// addToImage adds the programs of a platform to the directory from which container images are
// built:
//
//	Containerfile
//	linux/amd64/     the programs; there is one such directory per processor
//	root/data/       empty
//	root/tmp/        empty; upkeepctl decompresses snapshots there
//	etc/ssl/certs/   the public certificate authorities, for backups to a bucket
func (r *release) addToImage(tree string, p platform) error {
	image := filepath.Join(r.out, "image")
	programs := filepath.Join(image, p.system, p.processor)
	tmp := filepath.Join(image, "root", "tmp")
	for _, dir := range []string{programs, filepath.Join(image, "root", "data"), tmp} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	for _, name := range []string{"upkeep", "upkeepctl"} {
		if err := os.Link(filepath.Join(tree, name), filepath.Join(programs, name)); err != nil {
			return err
		}
	}
	text, err := os.ReadFile(filepath.Join(r.root, "packaging", "image", "Containerfile"))
	if err != nil {
		return err
	}
	if err := write(filepath.Join(image, "Containerfile"), text, 0o644); err != nil {
		return err
	}
	if err := write(filepath.Join(image, "etc", "ssl", "certs", "ca-certificates.crt"), authorities(), 0o644); err != nil {
		return err
	}
	if err := r.dateAll(image); err != nil {
		return err
	}
	return os.Chmod(tmp, os.ModeSticky|0o777) // a container may run as any user
}

// authorities returns the certificate authorities that Mozilla trusts, as the Go project publishes them. Those that are trusted only
// under further conditions are left out, because a file cannot express these.
func authorities() (text []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
