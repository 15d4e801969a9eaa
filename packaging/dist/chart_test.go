package main

import (
	"archive/tar"
	"compress/gzip"
	"crypto/x509"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The archive of the chart has the contents of the files that the chart only links to.
func TestChart(t *testing.T) {
	r := &release{source: source{root: "../..", at: time.Unix(1e9, 0)}, version: "1.2.3", out: t.TempDir(), work: t.TempDir()}
	check(t, r.addChart())
	file, err := os.Open(filepath.Join(r.out, "upkeep-1.2.3.tgz"))
	check(t, err)
	defer file.Close()
	unpacked, err := gzip.NewReader(file)
	check(t, err)
	files := map[string]string{}
	for archive := tar.NewReader(unpacked); ; {
		h, err := archive.Next()
		if err == io.EOF {
			break
		}
		check(t, err)
		text, err := io.ReadAll(archive)
		check(t, err)
		files[h.Name] = string(text)
	}
	manifests, err := os.ReadFile(filepath.Join(r.out, "upkeep.yaml"))
	check(t, err)
	files["manifests"] = string(manifests)
	for name, want := range map[string]string{
		"upkeep/Chart.yaml": "name: upkeep", "upkeep/templates/_helpers.tpl": "define", "upkeep/monitoring/alerts.yaml": "UpkeepNoLeader",
		"manifests": "kind: StatefulSet",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s does not contain %q", name, want)
		}
	}
}

func TestAuthorities(t *testing.T) {
	text := authorities()
	if n := strings.Count(string(text), "BEGIN CERTIFICATE"); n < 100 || !x509.NewCertPool().AppendCertsFromPEM(text) {
		t.Errorf("the image has %d authorities, or Go cannot read them", n)
	}
}
