package config

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// form is a way to write a setting, with the resulting setting or a part of the error.
type form struct {
	typed   string
	refused bool
	want    string
}

var forms = []form{
	{"--quota-backend-bytes=8Gi", false, "quota-backend-bytes: 8589934592"},
	{"--quota-backend-bytes=2G", false, "quota-backend-bytes: 2000000000"},
	{"--quota-backend-bytes=-1", false, "quota-backend-bytes: -1"},
	{"--max-request-bytes=10 MiB", false, "max-request-bytes: 10485760"},
	{"--quota-backend-bytes=8,589,934,592", false, "quota-backend-bytes: 8589934592"},
	{"--quota-backend-bytes=8.589934592e+09", false, "quota-backend-bytes: 8589934592"},
	{"--max-wals=0x10", false, "max-wals: 16"},
	{"--max-wals=1_6", false, "max-wals: 16"},
	{"--max-wals=016", false, "max-wals: 16"},
	{"max-wals: 1.6e+01", false, "max-wals: 16"},
	{"--max-wals=1.5", true, "expected a whole number"},
	{"--snapshot-count=18446744073709551615", false, "snapshot-count: 18446744073709551615"},
	{"--quota-backend-bytes=8.000", true, "a number of bytes has no fraction"},
	{"--quota-backend-bytes=0.5GiB", false, "quota-backend-bytes: 536870912"},
	{"--quota-backend-bytes=0,5GiB", true, "write it like 1.5GiB or 1500GiB"},
	{"--quota-backend-bytes=0,500GiB", true, "write it like 1.5GiB or 1500GiB"},
	{"--quota-backend-bytes=1,024KiB", true, "write it like 1.5GiB or 1500GiB"},
	{"--upkeep-backup-keep-bytes=100", true, "this means only 100 bytes: add a unit"},
	{"--upkeep-keep-log-bytes=100", true, "this means only 100 bytes: add a unit"},
	{"--upkeep-backup-keep-bytes=1KiB", false, "upkeep-backup-keep-bytes: 1024B"},
	{"upkeep-backup-keep-bytes: 1024B", false, "upkeep-backup-keep-bytes: 1024B"},
	{"--upkeep-backup-keep-count=4294967297", true, "expected a whole number"},
	{"--backup-to=/b", true, "did you mean --upkeep-backup-to?"},
	{"--upkeep-join=a", true, "did you mean --join?"},
	{"--quota-backend-bytes=.5GiB", false, "quota-backend-bytes: 536870912"},
	{"--upkeep-backup-keep-age=+1d12h", false, "upkeep-backup-keep-age: 36h"},
	{"--upkeep-backup-keep-age=+", true, "expected a duration like 100ms, 2h or 1d12h"},
	{"--quota-backend-bytes=0.5", true, "a number of bytes has no fraction"},
	{"--quota-backend-bytes=much", true, "expected a number of bytes, with or without a unit, such as 8589934592 or 8GiB"},
	{"--auto-compaction-retention=10m", false, "auto-compaction-retention: 10m"},
	{"--auto-compaction-retention=1 h", false, "auto-compaction-retention: 1h"},
	{"--upkeep-backup-keep-age=30d", false, "upkeep-backup-keep-age: 720h"},
	{"--auto-compaction-retention=8", false, "auto-compaction-retention: 8h"},
	{"--upkeep-settle=1 min", true, "expected a duration like 100ms, 2h or 1d12h"},
	{"--upkeep-settle=30", true, "expected a duration like 100ms, 2h or 1d12h"},
	{"--auto-compaction-mode=Periodic", false, "auto-compaction-mode: periodic"},
	{"--log-level=DEBUG", false, "log-level: debug"},
	{"--pre-vote=off", false, "pre-vote: false"},
	{"--data-dir=~/m7", false, "data-dir: /home/ann/m7"},
	{"--auto-compaction=1", true, "did you mean --auto-compaction-retention?"},
	{"--qouta-backend-bytes=1", true, "did you mean --quota-backend-bytes?"},
	{`ETCD_NAME="m7"`, false, "name: m7"},
	{"ETCD_QUOTA_BACKEND_BYTES= 8GiB ", false, "quota-backend-bytes: 8589934592"},
	{"quota_backend_bytes: 8GiB", false, "quota-backend-bytes: 8589934592"},
	{"ETCD_QUOTA_BACKEND_BYTES: 8589934592", false, "quota-backend-bytes: 8589934592"},
	{"name: 007", false, `name: "007"`},
	{"name: no", false, `name: "no"`},
	{"pre-vote: no", false, "pre-vote: false"},
	{"upkeep-settle: 30s", false, "upkeep-settle: 30s"},
	{"upkeep-settle: 30000000000", false, "upkeep-settle: 30s"},
	{"upkeep-settle: 30", true, "30 has no unit: write 30s for seconds, 30m for minutes or 30d for days"},
	{"grpc-keepalive-timeout: 30000000000", false, "grpc-keepalive-timeout: 30000000000"},
	{"grpc-keepalive-timeout: 30s", false, "grpc-keepalive-timeout: 30000000000"},
}

// documentedForms returns the examples in docs/configuration.md.
func documentedForms(t *testing.T) []form {
	text, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, _ := strings.Cut(string(text), begin)
	_, table, _ := strings.Cut(prose, "| written | result |")
	var found []form
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (refused: )?`([^`]+)` \\|$").FindAllStringSubmatch(table, -1) {
		found = append(found, form{row[1], row[2] != "", row[3]})
	}
	if len(found) < 5 {
		t.Fatalf("the table has only %d rows", len(found))
	}
	return found
}

// TestForms checks how the forms of values are interpreted.
func TestForms(t *testing.T) {
	t.Setenv("HOME", "/home/ann")
	for _, f := range append(documentedForms(t), forms...) {
		typed, refused, want := f.typed, f.refused, f.want
		got, err := explained(t, typed)
		switch {
		case refused && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: %v, want an error with %q", typed, err, want)
		case !refused && err != nil:
			t.Errorf("%s: %v", typed, err)
		case !refused && !strings.Contains(got, "\n"+want+" "):
			t.Errorf("%s does not give %s, but:\n%s", typed, want, got)
		}
	}
}

// explained returns the output of Explain for one setting, which is typed as a flag, a variable or a line of the config file.
func explained(t *testing.T, typed string) (string, error) {
	t.Helper()
	var args, environ []string
	switch {
	case strings.HasPrefix(typed, "--"):
		args = []string{typed}
	case strings.Contains(typed, ": "):
		args = []string{"--config-file", configFile(t, typed)}
	default:
		environ = []string{typed}
	}
	var b bytes.Buffer
	_, err := Explain(&b, args, environ)
	return b.String(), err
}

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "upkeep.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestFileAsSaved checks that a config file has the same meaning in each encoding and notation in which editors and users write it.
func TestFileAsSaved(t *testing.T) {
	const plain = "name: m7\nquota-backend-bytes: 8589934592\nclient-transport-security:\n  auto-tls: true\n"
	utf16LE := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(plain, "\n", "\r\n"))) {
		utf16LE = append(utf16LE, byte(unit), byte(unit>>8))
	}
	for name, text := range map[string]string{
		"plain":               plain,
		"Windows line ends":   strings.ReplaceAll(plain, "\n", "\r\n"),
		"byte order mark":     "\ufeff" + plain,
		"UTF-16":              string(utf16LE),
		"underscores":         strings.ReplaceAll(plain, "-", "_"),
		"other letter case":   "Name: m7\nQuota-Backend-Bytes: 8GiB\nClient-Transport-Security:\n  Auto-TLS: True\n",
		"what Explain prints": explainedFile(t, plain),
		"merged mappings":     "a: &a {quota-backend-bytes: 8GiB, client-transport-security: {auto-tls: true}}\nb: &b {name: m8, quota-backend-bytes: 1}\nname: m7\n<<: [*a, *b]\n",
		"a merged mapping":    "a: &a {name: m8, quota-backend-bytes: 8GiB}\nname: m7\nclient-transport-security: {auto-tls: true}\n<<: *a\n",
		"keys without values": plain + "max-wals:\nlog-format: null\npre-vote: ~\n",
	} {
		cfg, err := Parse([]string{"--config-file", configFile(t, text)}, nil)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if cfg.Name != "m7" || cfg.QuotaBackendBytes != 8<<30 || !cfg.ClientTLS.Auto {
			t.Errorf("%s: name %q, quota %d, TLS %v", name, cfg.Name, cfg.QuotaBackendBytes, cfg.ClientTLS.Auto)
		}
	}
	for text, want := range map[string]string{
		"name: M\xfcnchen":                        "line 1: the text is neither UTF-8",
		strings.ReplaceAll(plain, "  ", "\t"):     "line 4 is indented with a tab",
		strings.ReplaceAll(plain, "  ", "\u00a0"): "line 4 has a special space",
		"a: &a [*a]": "possibly because one refers to itself",
	} {
		if _, err := Parse([]string{"--config-file", configFile(t, text)}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func explainedFile(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	if _, err := Explain(&b, []string{"--config-file", configFile(t, text)}, nil); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestHideSecrets(t *testing.T) {
	args := []string{"--name", "a", "--discovery-password", "pass word", "-discovery-user=ann:pw", "--discovery-endpoints=x", "--discovery-password"}
	HideSecrets(args)
	want := []string{"--name", "a", "--discovery-password", "***", "-discovery-user=***", "--discovery-endpoints=x", "--discovery-password"}
	if !slices.Equal(args, want) {
		t.Errorf("%q, want %q", args, want)
	}
}

// TestSecretsAreNotShown: for a secret, Explain prints only the source.
func TestSecretsAreNotShown(t *testing.T) {
	var b bytes.Buffer
	_, err := Explain(&b, []string{"--discovery-password", "pass word", "--discovery-user=ann"}, nil)
	if err != nil || strings.Contains(b.String(), "pass word") || !strings.Contains(b.String(), "discovery-password is set by --discovery-password; the value is secret") {
		t.Errorf("%v\n%s", err, &b)
	}
}
