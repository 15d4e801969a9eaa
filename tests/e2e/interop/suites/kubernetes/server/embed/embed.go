// Package embed takes the place of etcd's package of the same name in the storage tests of Kubernetes. It has only the names that these tests
// use. Instead of running etcd in the process of the test, it starts the program that the variable UPKEEP_SUITE_SERVER names.
package embed

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"
)

// Config contains the settings of a server. Except for the logger, each field becomes a flag.
type Config struct {
	Name, Dir, InitialCluster             string
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	ListenClientUrls, AdvertiseClientUrls []url.URL
	ClientTLSInfo                         transport.TLSInfo
	UnsafeNoFsync                         bool
	QuotaBackendBytes                     int64
	WatchProgressNotifyInterval           time.Duration
	// ZapLoggerBuilder receives the errors that the server logs.
	ZapLoggerBuilder *zap.Logger
}

// NewConfig returns the default settings.
func NewConfig() *Config { return &Config{Name: "default", ZapLoggerBuilder: zap.NewNop()} }

// NewZapLoggerBuilder returns the value for the field ZapLoggerBuilder.
func NewZapLoggerBuilder(logger *zap.Logger) *zap.Logger { return logger }

// InitialClusterFromName returns the initial cluster that consists of this server.
func (c *Config) InitialClusterFromName(name string) string {
	return name + "=" + strings.Join(texts(c.AdvertisePeerUrls), ","+name+"=")
}

func texts(urls []url.URL) (list []string) {
	for _, u := range urls {
		list = append(list, u.String())
	}
	return list
}

func (c *Config) flags() []string {
	list := func(urls []url.URL) string { return strings.Join(texts(urls), ",") }
	var flags []string
	for name, value := range map[string]any{
		"name": c.Name, "data-dir": c.Dir, "initial-cluster": c.InitialCluster,
		"listen-peer-urls": list(c.ListenPeerUrls), "initial-advertise-peer-urls": list(c.AdvertisePeerUrls),
		"listen-client-urls": list(c.ListenClientUrls), "advertise-client-urls": list(c.AdvertiseClientUrls),
		"cert-file": c.ClientTLSInfo.CertFile, "key-file": c.ClientTLSInfo.KeyFile, "trusted-ca-file": c.ClientTLSInfo.TrustedCAFile,
		"unsafe-no-fsync": c.UnsafeNoFsync, "quota-backend-bytes": c.QuotaBackendBytes,
		"watch-progress-notify-interval": c.WatchProgressNotifyInterval, "log-format": "json",
	} {
		flags = append(flags, fmt.Sprintf("--%s=%v", name, value))
	}
	return flags
}

// Etcd is a running server.
type Etcd struct {
	// Server is the same server. etcd divides the methods between two types.
	Server *Etcd

	config   *Config
	process  *os.Process
	stopping atomic.Bool
	ready    chan struct{}
	exited   chan struct{}
	err      chan error
}

// StartEtcd starts a server, and returns when it is ready.
func StartEtcd(c *Config) (*Etcd, error) {
	program := os.Getenv("UPKEEP_SUITE_SERVER")
	if program == "" {
		return nil, errors.New("UPKEEP_SUITE_SERVER must name the program upkeep; run the suite with `make test-suites`")
	}
	e := &Etcd{config: c, ready: make(chan struct{}), exited: make(chan struct{}), err: make(chan error, 1)}
	e.Server = e
	log := &serverLog{errors: c.ZapLoggerBuilder, ready: sync.OnceFunc(func() { close(e.ready) })}
	cmd := exec.Command(program, c.flags()...)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	e.process = cmd.Process
	go func() {
		if err := cmd.Wait(); !e.stopping.Load() {
			e.err <- fmt.Errorf("%s exited (%v):\n%s", program, err, log.text)
		}
		close(e.err)
		close(e.exited)
	}()
	select {
	case <-e.ready:
		return e, nil
	case err := <-e.err:
		return nil, err
	}
}

// serverLog collects the log of a server.
type serverLog struct {
	errors *zap.Logger
	ready  func()
	text   []byte
	next   int // offset of the first line that has not been examined
}

func (l *serverLog) Write(p []byte) (int, error) {
	l.text = append(l.text, p...)
	for {
		line, _, complete := bytes.Cut(l.text[l.next:], []byte("\n"))
		if !complete {
			return len(p), nil
		}
		l.next += len(line) + 1
		if bytes.Contains(line, []byte("ready to serve client requests")) {
			l.ready()
		}
		if bytes.Contains(line, []byte(`"level":"error"`)) {
			l.errors.Error(string(line))
		}
	}
}

// ReadyNotify returns a channel that is closed when the server is ready.
func (e *Etcd) ReadyNotify() <-chan struct{} { return e.ready }

// Err returns a channel that receives an error if the server exits by itself. It is closed when the server has exited.
func (e *Etcd) Err() <-chan error { return e.err }

// Cluster returns the server, which is the only member of its cluster.
func (e *Etcd) Cluster() *Etcd { return e }

// ClientURLs returns the URLs at which clients reach the server.
func (e *Etcd) ClientURLs() []string { return texts(e.config.AdvertiseClientUrls) }

// Stop is the same as Close.
func (e *Etcd) Stop() { e.Close() }

// Close kills the server, because no test uses the data again, and waits until it has exited.
func (e *Etcd) Close() {
	e.stopping.Store(true)
	e.process.Kill()
	<-e.exited
}
