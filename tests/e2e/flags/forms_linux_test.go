package flags

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// This file lists the forms in which templates and people write each setting of etcd.

// form is one setting, written in one way.
type form struct {
	way         string // flag, variable or key
	name, value string // for a key, the value is YAML
}

func (f form) String() string { return fmt.Sprintf("%s %s=%s", f.way, f.name, f.value) }

// samples contains valid values for settings whose defaults are empty, or say little about their syntax.
var samples = map[string]string{
	"feature-gates":           "InitialCorruptCheck=true",
	"cipher-suites":           "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
	"cors":                    "http://localhost:80",
	"host-whitelist":          "localhost",
	"listen-client-http-urls": "http://localhost:2381",
	"listen-metrics-urls":     "http://localhost:2381",
	"log-outputs":             "stderr",
	"tls-max-version":         "TLS1.3",
}

// allForms returns the forms of all flags, variables and keys of etcd.
func allForms(t *testing.T) (forms []form) {
	flags := etcdFlags(t)
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		texts, values := spellings(cmp.Or(samples[name], flags[name], "x"))
		for _, text := range append(texts, "", "0") {
			forms = append(forms, form{"flag", name, text}, form{"variable", name, text})
		}
		for _, value := range append(values, "null", `""`, "0", "[]") {
			if keyPath(name) != nil {
				forms = append(forms, form{"key", name, value})
			}
		}
	}
	return forms
}

// spellings returns variations of a valid value, as texts for flags and variables, and as values in YAML.
func spellings(v string) (texts, values []string) {
	if n, err := strconv.ParseInt(v, 10, 64); err == nil {
		texts = []string{"-1", "+" + v, "0" + v, "0_" + v, v + ".0", v + "e+00", fmt.Sprintf("%#x", n)}
		return texts, append(texts, strconv.Quote(v))
	}
	if _, err := strconv.ParseBool(v); err == nil {
		return []string{"True", "F", "1"}, []string{"True", "y", "N", "off", `"false"`}
	}
	if d, err := time.ParseDuration(v); err == nil {
		texts = []string{"0s", "-1s", "+1.5m"}
		return texts, []string{"-1", v, "6e+10", fmt.Sprintf("%d.0", d), fmt.Sprintf("%#x", int64(d))}
	}
	texts = []string{v, " ", ",", v + ",", "," + v, v + ", " + v, strings.ToUpper(v)}
	if strings.Contains(v, "=") {
		texts = append(texts, strings.ReplaceAll(v, "=", "= "))
	}
	for _, text := range texts {
		values = append(values, strconv.Quote(text))
	}
	return texts, append(values, `[""]`, fmt.Sprintf(`[%q, ""]`, v))
}

// keyPath returns the sections and the key of a flag in etcd's config file, or nil if etcd has no such key.
func keyPath(flag string) []string {
	switch name, peer := strings.CutPrefix(flag, "peer-"); name {
	case "config-file", "crl-file", "client-crl-file":
		return nil
	case "socket-reuse-port", "socket-reuse-address":
		return []string{"socket-options", strings.TrimPrefix(name, "socket-")}
	case "cert-allowed-cn", "cert-allowed-hostname", "client-cert-allowed-hostname":
		_, name, _ = strings.Cut(name, "cert-")
		fallthrough
	case "cert-file", "key-file", "client-cert-file", "client-key-file", "client-cert-auth", "trusted-ca-file",
		"auto-tls", "skip-client-san-verification":
		if peer {
			return []string{"peer-transport-security", name}
		}
		return []string{"client-transport-security", name}
	}
	switch name := strings.TrimPrefix(flag, "discovery-"); name {
	case flag, "srv", "srv-name", "fallback":
		return []string{flag}
	case "token":
		return []string{"discovery-config", name}
	case "user", "password":
		return []string{"discovery-config", "client", "auth", strings.Replace(name, "user", "username", 1)}
	case "cert", "key", "cacert", "insecure-transport", "insecure-skip-tls-verify":
		return []string{"discovery-config", "client", "secure", name}
	default:
		return []string{"discovery-config", "client", name}
	}
}
