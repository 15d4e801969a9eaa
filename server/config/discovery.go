package config

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/internal/textfile"
)

const discoverySection section = "Discovery"

// Discovery determines how a member without data finds the founding members of its cluster. They are found either by keys in another
// cluster (Token and Endpoints) or by the SRV records of a domain (SRV). The zero value disables discovery.
type Discovery struct {
	Token     string
	Endpoints []string

	DialTimeout      time.Duration
	RequestTimeout   time.Duration
	KeepAliveTime    time.Duration
	KeepAliveTimeout time.Duration

	InsecureTransport  bool // do not use TLS unless one of the files below is set
	InsecureSkipVerify bool
	CertFile, KeyFile  string
	TrustedCAFile      string
	User, Password     string

	SRV     string // domain whose SRV records name the founding members
	SRVName string // suffix of the service name in the records
}

// ByToken reports whether another cluster is used for discovery.
func (d *Discovery) ByToken() bool { return d.Token != "" || len(d.Endpoints) > 0 }

// ByDNS reports whether SRV records are used for discovery.
func (d *Discovery) ByDNS() bool { return d.SRV != "" }

// Wanted reports whether discovery is enabled.
func (d *Discovery) Wanted() bool { return d.ByToken() || d.ByDNS() }

func defaultDiscovery() Discovery {
	return Discovery{
		DialTimeout: 2 * time.Second, RequestTimeout: 5 * time.Second,
		KeepAliveTime: 2 * time.Second, KeepAliveTimeout: 6 * time.Second, InsecureTransport: true,
	}
}

func discoveryOptions(c *Config) []*option {
	d, preset := &c.Discovery, defaultDiscovery()
	return []*option{
		text("discovery-token", discoverySection, "", "Token that identifies this cluster at the discovery service. The service is another running cluster.", &d.Token),
		list("discovery-endpoints", discoverySection, "Comma-separated client URLs of the discovery service.", &d.Endpoints),
		span("discovery-dial-timeout", discoverySection, preset.DialTimeout, "Timeout for connecting to the discovery service.", &d.DialTimeout),
		span("discovery-request-timeout", discoverySection, preset.RequestTimeout, "Timeout for requests to the discovery service.", &d.RequestTimeout),
		span("discovery-keepalive-time", discoverySection, preset.KeepAliveTime, "Idle time after which this member pings the discovery service.", &d.KeepAliveTime),
		span("discovery-keepalive-timeout", discoverySection, preset.KeepAliveTimeout, "Time that the discovery service has to respond to a ping.", &d.KeepAliveTimeout),
		truth("discovery-insecure-transport", discoverySection, preset.InsecureTransport, "Connect to the discovery service without TLS, unless a certificate or CA is set.", &d.InsecureTransport),
		truth("discovery-insecure-skip-tls-verify", discoverySection, false, "Do not verify the discovery service's certificate. For tests only.", &d.InsecureSkipVerify),
		file("discovery-cert", discoverySection, "", "Client certificate for the discovery service, in PEM format.", &d.CertFile),
		file("discovery-key", discoverySection, "", "Private key of --discovery-cert, in PEM format.", &d.KeyFile),
		file("discovery-cacert", discoverySection, "", "CA certificates that verify the discovery service, in PEM format.", &d.TrustedCAFile),
		secret("discovery-user", discoverySection, "User for the discovery service: name or name:password.", &d.User),
		secret("discovery-password", discoverySection, "Password of --discovery-user.", &d.Password),
		text("discovery-srv", discoverySection, "", "Domain whose SRV records _etcd-server-ssl._tcp and _etcd-server._tcp name the initial members.", &d.SRV),
		text("discovery-srv-name", discoverySection, "", "Suffix of the service name in the SRV records: _etcd-server-ssl-SUFFIX._tcp.", &d.SRVName),
		{name: "discovery-fallback", section: discoverySection, preset: "exit", usage: "Action if discovery fails. Only 'exit' is supported.",
			set: func(text string) error {
				switch text {
				case "exit":
					c.fallbackProxy = false
				case "proxy":
					c.fallbackProxy = true // as in etcd, Validate returns an error for this value
				default:
					return errors.New("expected exit")
				}
				return nil
			}},
		gone("discovery", "there is no v2 discovery; use --discovery-token and --discovery-endpoints"),
		gone("discovery-proxy", "there is no v2 discovery, which this proxy was for"),
	}
}

// gone returns an option that etcd still lists in its help but rejects. Its error contains the reason.
func gone(name, reason string) *option {
	return &option{name: name, hidden: true, set: func(string) error { return errors.New(reason) }}
}

// flattenDiscovery replaces the section discovery-config by the corresponding flags. In this section, etcd nests the settings of the
// connection under client, secure and auth.
func flattenDiscovery(keys map[string]textfile.Value) error {
	value, ok := keys["discovery-config"]
	if !ok {
		return nil
	}
	delete(keys, "discovery-config")
	return flattenDiscoveryMap(keys, value)
}

func flattenDiscoveryMap(keys map[string]textfile.Value, settings textfile.Value) error {
	if settings.Kind != textfile.Mapping && settings.Kind != textfile.Empty {
		return fmt.Errorf("line %d: discovery-config: expected a section with settings such as token", settings.Line)
	}
	for name, value := range settings.Fields {
		switch name {
		case "client", "secure", "auth":
			if err := flattenDiscoveryMap(keys, value); err != nil {
				return err
			}
		case "username":
			keys["discovery-user"] = value
		default:
			keys["discovery-"+name] = value
		}
	}
	return nil
}

func (c *Config) checkDiscovery() error {
	d := &c.Discovery
	if c.fallbackProxy {
		return errors.New("--discovery-fallback: there is no v2 proxy: expected \"exit\"")
	}
	if d.Wanted() && len(c.InitialCluster) > 0 || d.ByToken() && d.ByDNS() {
		return errors.New("multiple discovery or bootstrap flags are set. Choose one of \"--initial-cluster\", " +
			"\"--discovery-endpoints\" or \"--discovery-srv\"")
	}
	if (d.Token == "") != (len(d.Endpoints) == 0) {
		return errors.New("both --discovery-token and --discovery-endpoints must be set")
	}
	if d.ByToken() {
		return d.checkClient()
	}
	return checkDomain(d.SRV)
}

func (d *Discovery) checkClient() error {
	if (d.CertFile == "") != (d.KeyFile == "") {
		return fmt.Errorf("--discovery-cert and --discovery-key must both be set (set to %q and %q)", d.CertFile, d.KeyFile)
	}
	if d.Password != "" && (d.User == "" || strings.Contains(d.User, ":")) {
		return errors.New("--discovery-password requires --discovery-user, which must then not contain a password")
	}
	for _, limit := range []struct {
		flag string
		is   time.Duration
	}{
		{"discovery-dial-timeout", d.DialTimeout}, {"discovery-request-timeout", d.RequestTimeout},
		{"discovery-keepalive-time", d.KeepAliveTime}, {"discovery-keepalive-timeout", d.KeepAliveTimeout},
	} {
		if limit.is < 0 {
			return fmt.Errorf("--%s must not be negative (set to %s)", limit.flag, limit.is)
		}
	}
	if d.RequestTimeout == 0 {
		return errors.New("--discovery-request-timeout must be >0: with 0, every request would time out")
	}
	if strings.ContainsRune(d.Token, '/') {
		return fmt.Errorf("--discovery-token %q must not contain a slash", d.Token)
	}
	return nil
}

func checkDomain(domain string) error {
	if net.ParseIP(domain) != nil || strings.ContainsAny(domain, "/: ") {
		return fmt.Errorf("--discovery-srv %q is not a domain name", domain)
	}
	return nil
}
