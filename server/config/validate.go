package config

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/upkeep-kv/upkeep/internal/hostnames"
	"github.com/upkeep-kv/upkeep/raftnode/identity"
)

const maxElectionTimeout = 50 * time.Second

// Validate returns all errors in the settings. They name the flags. Complete must be called first.
func (c *Config) Validate() error {
	return errors.Join(c.checkRaft(), c.checkURLs(), c.checkSecurity(), c.checkCluster(), c.checkDiscovery(), c.checkJoin(), c.Tracing.check(), c.checkLimits(), c.checkUpkeep(), c.checkLike(), c.Log.validate())
}

func (c *Config) checkRaft() error {
	switch beat, election := c.HeartbeatInterval, c.ElectionTimeout; {
	case beat <= 0:
		return fmt.Errorf("--heartbeat-interval must be >0 (set to %dms)", beat.Milliseconds())
	case election <= 0:
		return fmt.Errorf("--election-timeout must be >0 (set to %dms)", election.Milliseconds())
	case 5*beat > election:
		return fmt.Errorf("--election-timeout[%dms] should be at least as 5 times as --heartbeat-interval[%dms]", election.Milliseconds(), beat.Milliseconds())
	case election > maxElectionTimeout:
		return fmt.Errorf("--election-timeout[%dms] is too long, and should be set less than %dms", election.Milliseconds(), maxElectionTimeout.Milliseconds())
	}
	return nil
}

func (c *Config) checkURLs() error {
	var errs []error
	for _, l := range []struct {
		flag     string
		urls     []url.URL
		bind     bool
		optional bool
	}{
		{flag: "listen-peer-urls", urls: c.ListenPeerURLs, bind: true},
		{flag: "listen-client-urls", urls: c.ListenClientURLs, bind: true},
		{flag: "listen-client-http-urls", urls: c.ListenClientHTTPURLs, bind: true, optional: true},
		{flag: "listen-metrics-urls", urls: c.ListenMetricsURLs, bind: true, optional: true},
		{flag: "initial-advertise-peer-urls", urls: c.AdvertisePeerURLs, optional: c.Joins()},
		{flag: "advertise-client-urls", urls: c.AdvertiseClientURLs, optional: c.Joins()},
	} {
		if len(l.urls) == 0 && !l.optional {
			errs = append(errs, fmt.Errorf("--%s must not be empty", l.flag))
		}
		for i := range l.urls {
			if err := checkURL(&l.urls[i], l.bind); err != nil {
				errs = append(errs, fmt.Errorf("--%s: %w", l.flag, err))
			}
		}
	}
	return errors.Join(errs...)
}

func checkURL(u *url.URL, bind bool) error {
	if !bind || u.Scheme == "unix" || u.Scheme == "unixs" {
		return nil
	}
	host, _, err := net.SplitHostPort(u.Host)
	if err != nil {
		return err
	}
	if host != "" && host != "localhost" && net.ParseIP(host) == nil {
		return fmt.Errorf("expected IP in URL for binding (%s)", u)
	}
	return nil
}

func (c *Config) checkCluster() error {
	if c.InitialClusterState != ClusterNew && c.InitialClusterState != ClusterExisting {
		return fmt.Errorf("--initial-cluster-state %q must be new or existing", c.InitialClusterState)
	}
	if c.MaxLearners < 0 {
		return fmt.Errorf("--max-learners must not be negative (set to %d)", c.MaxLearners)
	}
	if c.Gates.LeaseCheckpointPersist && !c.Gates.LeaseCheckpoint {
		return errors.New("--feature-gates: enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint")
	}
	return nil
}

func (c *Config) checkLimits() error {
	switch {
	case c.CompactHashCheckTime <= 0:
		return fmt.Errorf("--compact-hash-check-time must be >0 (set to %s)", c.CompactHashCheckTime)
	case c.DowngradeCheckTime < 0:
		return fmt.Errorf("--downgrade-check-time must not be negative (set to %s)", c.DowngradeCheckTime)
	case c.CorruptCheckTime < 0:
		return fmt.Errorf("--corrupt-check-time must not be negative (set to %s)", c.CorruptCheckTime)
	case c.EnableConsole && !c.EnableGRPCGateway:
		return errors.New("--enable-console requires --enable-grpc-gateway, because the console uses its API")
	}
	for _, limit := range []struct {
		flag string
		bad  bool
	}{
		{"max-txn-ops", c.MaxTxnOps == 0},
		{"max-request-bytes", c.MaxRequestBytes == 0},
		{"max-concurrent-streams", c.MaxConcurrentStreams == 0},
		{"backend-batch-interval", c.BackendBatchInterval < 0},
		{"backend-batch-limit", c.BackendBatchLimit < 0},
		{"compaction-batch-limit", c.CompactionBatchLimit < 0},
		{"compaction-sleep-interval", c.CompactionSleepInterval < 0},
		{"grpc-keepalive-min-time", c.GRPCKeepAliveMinTime < 0},
		{"grpc-keepalive-interval", c.GRPCKeepAliveInterval < 0},
		{"grpc-keepalive-timeout", c.GRPCKeepAliveTimeout < 0},
	} {
		if limit.bad {
			return fmt.Errorf("--%s must be positive", limit.flag)
		}
	}
	return nil
}

// CheckBootstrap returns an error if this member cannot found or join a cluster with the value of --initial-cluster. Call it only for a
// member without data, because all others ignore the flag.
func (c *Config) CheckBootstrap() error {
	if c.bootstrapErr != nil {
		return c.bootstrapErr
	}
	at := slices.IndexFunc(c.InitialCluster, func(m InitialMember) bool { return m.Name == c.Name })
	if at < 0 {
		return fmt.Errorf("--initial-cluster %q does not contain --name %q", FormatInitialCluster(c.InitialCluster), c.Name)
	}
	advertised := URLStrings(c.AdvertisePeerURLs)
	slices.Sort(advertised)
	advertised = slices.Compact(advertised)
	if hostnames.SameURLs(context.Background(), net.DefaultResolver, advertised, c.InitialCluster[at].PeerURLs) {
		return nil
	}
	err := fmt.Errorf("--initial-cluster has %s but --initial-advertise-peer-urls has %v",
		FormatInitialCluster(c.InitialCluster[at:at+1]), advertised)
	if n := len(c.InitialCluster[at].PeerURLs); n > len(advertised) {
		return fmt.Errorf("%w; the name %s occurs %d times: give each member its own name, or list all addresses of this member in "+
			"--initial-advertise-peer-urls", err, c.Name, n)
	}
	return err
}

// IsAlias reports whether --initial-cluster gives this member the peer URLs, and they lead to the same addresses as
// --initial-advertise-peer-urls. It may look up host names.
func (c *Config) IsAlias(peerURLs []string) bool {
	isOwn := func(m InitialMember) bool { return m.Name == c.Name && identity.Match(m.PeerURLs, peerURLs) }
	return slices.ContainsFunc(c.InitialCluster, isOwn) && c.CheckBootstrap() == nil
}
