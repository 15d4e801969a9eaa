package localcluster

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/upkeep-kv/upkeep/server/config"
)

// Arguments returns the command line of a member.
func (p Plan) Arguments(number int) []string {
	var founders, machines []string
	for n := 1; n <= p.Members-p.Added; n++ {
		founders, machines = append(founders, p.Spec(n).entry()), append(machines, p.Spec(n).PeerAddress())
	}
	switch s := p.Spec(number); {
	case number > len(founders):
		return p.arguments(s, joinExisting(append(founders, s.entry())))
	case p.formsItself():
		return p.arguments(s, []string{"--join=" + strings.Join(machines, ",")})
	default:
		return p.arguments(s, initialCluster(founders))
	}
}

// entry returns the member's entry in --initial-cluster.
func (s Spec) entry() string { return s.Name + "=" + s.PeerURL() }

// formsItself reports whether the members are started with --join instead of a fixed list of founders. etcd has no
// --join, and with --like etcd, the cluster must not promote or replace members by itself.
func (p Plan) formsItself() bool {
	return !p.Manual && !p.Virtual && len(p.Programs) == 0 && p.Like == ""
}

func initialCluster(entries []string) []string {
	return []string{"--initial-cluster=" + strings.Join(entries, ","), "--initial-cluster-token=upkeep-local"}
}

// joinExisting returns the flags for a member that somebody has added to the cluster.
func joinExisting(entries []string) []string {
	return append(initialCluster(entries), "--initial-cluster-state=existing")
}

// arguments returns a command line. The flags in others tell the member how to find the other members. It ignores them
// once it has data.
func (p Plan) arguments(s Spec, others []string) []string {
	logs := "--log-format=json"
	if p.Programs[s.Number] != "" {
		logs = "--logger=zap" // etcd has --log-format only from 3.6 on
	}
	args := append([]string{
		"--name=" + s.Name, "--data-dir=" + s.DataDir,
		"--listen-client-urls=" + s.servedURL(), "--advertise-client-urls=" + s.ClientURL(),
		"--listen-peer-urls=" + s.linkedURL(), "--initial-advertise-peer-urls=" + s.PeerURL(),
		logs, "--log-outputs=stderr",
	}, others...)
	if p.TLS {
		args = append(args, p.Certificates().memberFlags()...)
	}
	if p.Like != "" && p.Programs[s.Number] == "" {
		args = append(args, "--like="+p.Like)
	}
	return append(args, p.Flags...)
}

func (s Spec) servedURL() string { return s.scheme + s.servedAddress() }
func (s Spec) linkedURL() string { return s.scheme + s.linkedAddress() }

// Parse returns the configuration of a member that also has the flags in more.
func (p Plan) Parse(number int, environ []string, more ...string) (*config.Config, error) {
	p.BasePort = cmp.Or(p.BasePort, DefaultPort)
	if p.Programs[number] != "" {
		p.Flags = withoutUnknown(p.Flags)
	}
	return config.Parse(append(p.Arguments(number), more...), environ)
}

// withoutUnknown removes the flags that Upkeep does not have, with their values. Other versions of etcd may have them.
func withoutUnknown(flags []string) (kept []string) {
	known := map[string]bool{"help": true, "version": true, "config-file": true}
	for _, f := range config.Flags() {
		known[f.Name] = true
	}
	keep := true
	for _, word := range flags {
		if name := flagName.FindStringSubmatch(word); name != nil {
			keep = known[name[1]]
		}
		if keep {
			kept = append(kept, word)
		}
	}
	return kept
}

var (
	flagName       = regexp.MustCompile(`^--?([a-z][^=]*)`)
	configFileFlag = regexp.MustCompile(`^--?config-file($|=.)`)
)

// CheckFlags checks the flags that the user passes to the members. It is called before any member is started, so that a
// mistake is reported only once. It also refuses flags that upkeep local must set itself, such as the addresses of the
// members.
func (p Plan) CheckFlags(environ []string) error {
	p.BasePort = cmp.Or(p.BasePort, DefaultPort)
	if slices.ContainsFunc(p.Flags, configFileFlag.MatchString) {
		return errors.New("--config-file cannot be used with upkeep local: all members would read the same names and " +
			"ports from it")
	}
	for _, s := range p.Specs() {
		cfg, err := p.Parse(s.Number, environ)
		switch {
		case errors.Is(err, config.ErrHelp) || errors.Is(err, config.ErrVersion):
			return errors.New("--help and --version cannot be passed to members; run upkeep --help instead")
		case err != nil:
			return err
		case p.Virtual && cfg.Tracing.Enabled:
			return errors.New("--enable-distributed-tracing is not possible in virtual time")
		}
		unchanged := func(flag, got, want string) error {
			if got != want {
				return fmt.Errorf("--%s cannot be changed: upkeep local sets it for each member", flag)
			}
			return nil
		}
		err = errors.Join(
			unchanged("name", cfg.Name, s.Name), unchanged("data-dir", cfg.DataDir, s.DataDir), unchanged("wal-dir", cfg.WALDir, ""),
			unchanged("listen-client-urls", strings.Join(config.URLStrings(cfg.ListenClientURLs), ","), s.servedURL()),
			unchanged("listen-peer-urls", strings.Join(config.URLStrings(cfg.ListenPeerURLs), ","), s.linkedURL()),
			unchanged("advertise-client-urls", strings.Join(config.URLStrings(cfg.AdvertiseClientURLs), ","), s.ClientURL()),
			unchanged("initial-advertise-peer-urls", strings.Join(config.URLStrings(cfg.AdvertisePeerURLs), ","), s.PeerURL()),
			unchanged("listen-client-http-urls", strings.Join(config.URLStrings(cfg.ListenClientHTTPURLs), ","), ""),
			p.checkTLS(cfg),
			unchanged("listen-metrics-urls", strings.Join(config.URLStrings(cfg.ListenMetricsURLs), ","), ""),
		)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTLS returns an error if the user has passed TLS files to the members. Only the files that --tls creates are
// allowed, because upkeep local shows how to connect with them.
func (p Plan) checkTLS(cfg *config.Config) error {
	have := [][]string{
		{"cert-file", cfg.ClientTLS.CertFile}, {"key-file", cfg.ClientTLS.KeyFile}, {"trusted-ca-file", cfg.ClientTLS.TrustedCAFile},
		{"peer-cert-file", cfg.PeerTLS.CertFile}, {"peer-key-file", cfg.PeerTLS.KeyFile}, {"peer-trusted-ca-file", cfg.PeerTLS.TrustedCAFile},
	}
	var want Certificates
	if p.TLS {
		want = p.Certificates()
	}
	for i, file := range []string{want.memberCert, want.memberKey, want.Authority, want.memberCert, want.memberKey, want.Authority} {
		if have[i][1] != file {
			return fmt.Errorf("--%s cannot be used with upkeep local; use --tls, which creates certificates for all members", have[i][0])
		}
	}
	return nil
}
