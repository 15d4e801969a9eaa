package inspect

import (
	"strings"
	"testing"
)

func TestPartsAndLabels(t *testing.T) {
	for _, c := range []struct{ name, from, parts, labels string }{
		{"/config/db/url", "", "/config/|db/|url", "||"},
		{"config/db/", "", "config/|db/", "|"},
		{"config/db/url", "conf", "config/|db/|url", "||"},
		{"/config/db/url", "/config", "/config/db/|url", "|"},
		{"/", "", "", ""},
		{"//a", "", "//|a", "|"},
		{"/registry/pods/kube-system/dns", "", "/registry/pods/|kube-system/|dns", "pods|pods in kube-system|pods dns in kube-system"},
		{"/registry/pods/kube-system/dns", "/registry/", "/registry/pods/|kube-system/|dns", "pods|pods in kube-system|pods dns in kube-system"},
		{"/registry/pods/kube-system/dns", "/registry/pods/", "/registry/pods/kube-system/|dns", "pods in kube-system|pods dns in kube-system"},
		{"/registry/services/specs/default/web", "", "/registry/services/specs/|default/|web", "services|services in default|services web in default"},
		{"/registry/minions/n1", "", "/registry/minions/|n1", "nodes|nodes n1"},
		{"/registry/cilium.io/ciliumnodes/n1", "", "/registry/cilium.io/ciliumnodes/|n1", "ciliumnodes.cilium.io|ciliumnodes.cilium.io n1"},
		{"/registry/health", "", "/registry/|health", "|"},
	} {
		var found, labels []string
		before := 0
		for _, end := range parts(nil, []byte(c.name), len(c.from), 32) {
			found = append(found, c.name[before:end])
			labels = append(labels, Label(c.name[:end]))
			before = end
		}
		if got := strings.Join(found, "|"); got != c.parts {
			t.Errorf("parts of %q after %q: %q, want %q", c.name, c.from, got, c.parts)
		}
		if got := strings.Join(labels, "|"); got != c.labels {
			t.Errorf("labels of %q after %q: %q, want %q", c.name, c.from, got, c.labels)
		}
	}
}
