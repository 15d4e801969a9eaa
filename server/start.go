package server

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"sync"

	"go.uber.org/zap"

	"github.com/upkeep-kv/upkeep/server/boot"
	"github.com/upkeep-kv/upkeep/server/config"
	"github.com/upkeep-kv/upkeep/server/httpapi"
	"github.com/upkeep-kv/upkeep/server/internal/like"
	"github.com/upkeep-kv/upkeep/server/internal/usersfile"
	"github.com/upkeep-kv/upkeep/server/listen"
	"github.com/upkeep-kv/upkeep/server/selfcheck"
)

// ErrStartAgain means that the member must be started again, in this process or in another one. The next Start then fetches the
// state of another member. Server.Err returns an error that wraps ErrStartAgain.
var ErrStartAgain = selfcheck.ErrStartAgain

// ErrLeft means that a member has stopped because an operator has taken it out of the cluster. Server.Err returns an error that wraps
// ErrLeft.
var ErrLeft = boot.ErrLeft

// Start opens the member that cfg describes and begins to serve. It returns as soon as the member's own parts are running,
// without waiting for a quorum. The channel that [Server.Ready] returns is closed when the member serves clients. ctx applies
// only to Start itself: canceling it later does not stop the member.
func Start(ctx context.Context, cfg *config.Config, opts Options) (*Server, error) {
	cfg.Complete()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Like == config.LikeEtcd {
		cfg = like.Settings(cfg)
	}
	// A member with data starts despite a mistake in the file. Otherwise, one mistake that nobody has noticed could stop all members later.
	if started, _ := boot.NewDir(cfg).Started(); cfg.UsersFile != "" && !started { // the start reports an error of the directory
		if _, err := usersfile.Read(cfg.UsersFile); err != nil {
			return nil, err
		}
	}
	if cfg.Joins() {
		return startJoined(ctx, cfg, opts)
	}
	if cfg.ForceNewCluster {
		cfg = new(*cfg)
		if err := decideForcing(ctx, cfg, &opts); err != nil {
			return nil, err
		}
	}
	return startFromDirectory(ctx, cfg, opts)
}

// startFromDirectory starts the member from its data directory. If the database is damaged, it is replaced first.
func startFromDirectory(ctx context.Context, cfg *config.Config, opts Options) (*Server, error) {
	dir := boot.NewDir(cfg)
	note, err := dir.ReadNote()
	if err != nil {
		return nil, err
	}
	if note != nil && note.Reason != "" {
		// The database may be damaged. Remove the checkpoint of the key index, so that the start reads every record and
		// detects the damage.
		if err := os.Remove(dir.IndexCheckpoint()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	if note != nil && note.Reason != "" && (note.Automatic || cfg.RebuildFromPeers) {
		err := rebuildStopped(ctx, cfg, opts, *note)
		if err == nil {
			return startOnce(ctx, cfg, opts, nil)
		}
		if note.Automatic || !errors.Is(err, boot.ErrAlone) {
			return nil, err
		}
		// There is no other member to copy the database from, so ignore --rebuild-from-peers.
	} else if note != nil && note.Readmit != 0 {
		// This member has lost its log, so do not start it. Otherwise, only the other members could stop it again, and they may be down.
		return nil, &selfcheck.LostLogError{Reason: note.Reason}
	}
	s, err := startOnce(ctx, cfg, opts, nil)
	damage := new(boot.DamagedError)
	if !errors.As(err, &damage) {
		if err == nil && cfg.RebuildFromPeers && !cfg.Joins() {
			s.logger.Info("--rebuild-from-peers: the database can be used, and is; `upkeepctl maintenance rebuild` replaces one that can")
		}
		return s, err
	}
	// The database is damaged. Start again and tell package boot about the damage, so that it rebuilds the database from the log. This
	// works only if the cluster has no other members.
	s, err = startOnce(ctx, cfg, opts, damage.Reason)
	if !cfg.RebuildFromPeers || !errors.As(err, &damage) {
		return s, err
	}
	if err := rebuildStopped(ctx, cfg, opts, boot.Note{Reason: damage.Reason.Error()}); err != nil {
		return nil, err
	}
	return startOnce(ctx, cfg, opts, nil)
}

// startOnce starts the member. damage is the reason why an earlier attempt could not use the database, or nil.
func startOnce(ctx context.Context, cfg *config.Config, opts Options, damage error) (*Server, error) {
	s := newServer(cfg, opts)
	s.boot.Damage = damage
	err := s.open(ctx, opts)
	close(s.life.started)
	if err != nil {
		return nil, errors.Join(advise(err), s.life.stop(nil))
	}
	return s, nil
}

// rebuildStopped replaces the database of this member with that of another member. This member must not be running.
func rebuildStopped(ctx context.Context, cfg *config.Config, opts Options, note boot.Note) error {
	return stopped(cfg, opts, func(o boot.Options, listen boot.Listen) error { return boot.Rebuild(ctx, o, note, listen) })
}

// stopped calls the function do for a member that is not running. do can open the ports for peers. They are closed when it returns.
// While they are open, --listen-metrics-urls tell probes that the process is alive, so that it is not killed for waiting.
func stopped(cfg *config.Config, opts Options, do func(boot.Options, boot.Listen) error) error {
	own := new(*cfg)
	own.ListenClientURLs, own.ListenClientHTTPURLs = nil, nil // no clients are served meanwhile
	var certificates listen.Certificates
	var ports listen.Listeners
	defer ports.Close()
	probes := &http.Server{Handler: httpapi.WaitingHandler(), ReadHeaderTimeout: readHeaderTimeout}
	var serving sync.WaitGroup
	defer func() { probes.Close(); serving.Wait() }()
	o := bootOptions(own, opts, &certificates)
	return do(o, func() ([]net.Listener, error) {
		err := errors.Join(certificates.Open(own, o.Logger), ports.Open(own, opts.Listen), certificates.SelfSign(own, o.Logger))
		if err != nil {
			return nil, err
		}
		ports.Secure(certificates, o.Logger)
		for _, p := range ports.MetricsHTTP {
			serving.Go(func() { _ = probes.Serve(p) }) // it returns an error when it is closed
		}
		var forPeers []net.Listener
		for _, p := range ports.PeerGRPC {
			forPeers = append(forPeers, p)
		}
		return forPeers, nil
	})
}

// bootOptions returns the options of package boot that newServer and rebuildStopped have in common.
func bootOptions(cfg *config.Config, opts Options, certificates *listen.Certificates) boot.Options {
	o := boot.Options{
		Config: cfg, Logger: opts.Logger, Disk: opts.Disk, Version: Version, ClusterVersion: ClusterVersion,
		Resolver: opts.Resolver, Dial: opts.Dial, Secure: certificates.SecurePeer,
	}
	if o.Logger == nil {
		o.Logger = zap.NewNop()
	}
	return o
}
