package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/upkeep-kv/upkeep/harness/engine"
	"github.com/upkeep-kv/upkeep/harness/fleet"
	"github.com/upkeep-kv/upkeep/harness/localcluster"
	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
	"github.com/upkeep-kv/upkeep/server/config"
)

// Many suites start etcd themselves. So the command of --explore finds a script with this name first in its PATH. The
// script runs a virtual member, at the speed of real time, which follows the schedule like any other cluster.
const (
	// standInVariable makes upkeep local act as etcd. It names the file for its errors, because few suites show them.
	standInVariable = "UPKEEP_EXPLORE_AS_ETCD"
	// startedFile is the only file in the data directory of such a member. It names the run.
	startedFile = "upkeep-explore"
)

func (e *explorer) refusals() string { return filepath.Join(e.tools, "refusals") }

// offerEtcd writes the script, and returns the variables that the command needs for it. The script itself sets those of
// the run, because a suite may start it with an empty environment.
func (e *explorer) offerEtcd(ofRun []string) (environ []string, err error) {
	program, err := os.Executable()
	if err != nil || runtime.GOOS == "windows" {
		return nil, err
	}
	dir := filepath.Join(e.tools, "path")
	if !e.Virtual {
		environ = []string{etcdVariable + "=" + e.Programs[1]} // a name without a directory would lead to the script
	}
	own := slices.Concat(ofRun, environ, []string{standInVariable + "=" + e.refusals(), likeVariable + "=" + e.Like})
	script := fmt.Sprintf("#!/bin/sh\n%sexec %s local \"$@\"\n", assignments("sh", "", own), cmdline.ShellWord(program))
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = os.WriteFile(filepath.Join(dir, "etcd"), []byte(script), 0o700) //nolint:gosec // it is a program
	}
	return append(environ, "PATH="+dir+":"+os.Getenv("PATH")), err
}

// showRefusals shows the last error of the script, unless it was shown before.
func (e *explorer) showRefusals() {
	if text, err := os.ReadFile(e.refusals()); err == nil && !e.warned[string(text)] {
		e.warned[string(text)] = true
		e.progress.warn("the command has started etcd, but " + string(text))
	}
}

// runAsEtcd runs a member with the command line of etcd, until a signal arrives.
func runAsEtcd(args []string) error {
	flags := args
	if file := os.Getenv("ETCD_CONFIG_FILE"); file != "" {
		flags = append([]string{"--config-file", file}, args...)
	}
	cfg, err := config.Parse(flags, memberEnv(os.Environ(), 1))
	if errors.Is(err, config.ErrHelp) || errors.Is(err, config.ErrVersion) {
		server := exec.Command(os.Args[0], args...) //nolint:gosec // it is this program
		server.Stdout, server.Stderr = os.Stdout, os.Stderr
		return server.Run()
	}
	if err == nil {
		err = checkStandIn(cfg)
	}
	if err == nil {
		err = serveAsEtcd(cfg)
	}
	if err != nil {
		_ = os.WriteFile(os.Getenv(standInVariable), []byte(err.Error()), 0o600) // standard error has it, too
	}
	return err
}

func clientURLs(cfg *config.Config) []url.URL {
	return slices.Concat(cfg.ListenClientURLs, cfg.ListenClientHTTPURLs, cfg.ListenMetricsURLs)
}

func isSecure(u url.URL) bool { return u.Scheme == "https" || u.Scheme == "unixs" }

// checkStandIn returns an error if a virtual member cannot do what the suite expects of etcd.
func checkStandIn(cfg *config.Config) error {
	urls, run, started := clientURLs(cfg), os.Getenv(requestsVariable), filepath.Join(cfg.DataDir, startedFile)
	lastRun, _ := os.ReadFile(started) // missing at the first start
	_, err := os.Stat(filepath.Join(cfg.DataDir, "member"))
	lack := ""
	switch {
	case os.Getenv(etcdVariable) != "":
		return fmt.Errorf("%s applies only to the clusters of upkeep local; unset it", etcdVariable)
	case len(cfg.InitialCluster) != 1 || cfg.InitialClusterState != config.ClusterNew:
		lack = "a cluster of several members"
	case err == nil || string(lastRun) == run:
		lack = "a member that continues with the data in its directory"
	case slices.ContainsFunc(urls, func(u url.URL) bool { return isSecure(u) != isSecure(urls[0]) }):
		lack = "a member with TLS on only some of its ports"
	case isSecure(urls[0]) && !cfg.ClientTLS.HasPair():
		lack = "a member with --auto-tls"
	default:
		return cmp.Or(os.MkdirAll(cfg.DataDir, 0o700), os.WriteFile(started, []byte(run), 0o600))
	}
	return fmt.Errorf("--explore cannot stand in for %s; leave such tests out, or let them use ETCDCTL_ENDPOINTS", lack)
}

func serveAsEtcd(cfg *config.Config) error {
	ctx, cancel := untilSignal()
	defer cancel()
	logger, closeLogs, err := cfg.Log.Build()
	if err != nil {
		return err
	}
	defer closeLogs()
	plan := localcluster.Plan{Members: 1}
	// The search deletes this directory, even if the suite kills the member.
	if plan.Dir, err = os.MkdirTemp(strings.TrimSuffix(os.Getenv(requestsVariable), factsSuffix), "etcd"); err != nil {
		return err
	}
	defer os.RemoveAll(plan.Dir)
	s := engine.Settings{Speed: 1, Logger: logger, LikeEtcd: os.Getenv(likeVariable) != "", Listen: plan.Listen}
	s.Configure = func(own *config.Config) {
		engine.UseFlags(own, cfg)
		own.ListenClientHTTPURLs, own.ListenMetricsURLs = nil, nil // the client port serves them
	}
	if isSecure(cfg.ListenClientURLs[0]) {
		s.PortTLS, err = portTLS(cfg)
	}
	if err := cmp.Or(err, followExplorer(&s)); err != nil {
		return err
	}
	listeners, err := listenAsEtcd(ctx, clientURLs(cfg))
	if err != nil {
		return err
	}
	if first := listeners[0]; first.Addr().Network() == "tcp" { // the member advertises this one
		s.Listen, listeners = func(int) (net.Listener, error) { return localcluster.Dialable(first), nil }, listeners[1:]
	}
	more := newMorePorts(listeners...)
	defer more.close()
	s.Listen = more.extend(s.Listen)
	cluster, err := localcluster.StartVirtual(localcluster.Config{Plan: plan, Engine: s})
	if err != nil {
		return err
	}
	<-ctx.Done()
	return cluster.Close()
}

// listenAsEtcd opens the URLs. If the search itself serves one of them, it first has to give it up.
func listenAsEtcd(ctx context.Context, urls []url.URL) (listeners []net.Listener, _ error) {
	for _, u := range urls {
		listen, network, address := tcpport.ListenAlone, "tcp", u.Host+u.Path
		if strings.HasPrefix(u.Scheme, "unix") {
			listen, network = net.Listen, "unix"
		} else if u.Port() == strconv.Itoa(localcluster.DefaultPort) {
			search := remote{url: os.Getenv(controlVariable)}
			// After an error, the port is reported as in use.
			_ = search.call(ctx, http.MethodPost, "/local/vacate", fleet.Login{}, &reply{})
		}
		l, err := listen(network, address)
		if err != nil {
			return nil, tcpport.Explain(err, address) // the process ends, which closes the others
		}
		listeners = append(listeners, l)
	}
	return listeners, nil
}
