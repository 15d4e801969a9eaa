package local

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"

	"github.com/upkeep-kv/upkeep/cmd/upkeep/control"
	"github.com/upkeep-kv/upkeep/cmd/upkeep/verbs"
)

// addresses is what a program needs to use a cluster. With --json, it is printed as one line of JSON.
type addresses struct {
	// Endpoints are the addresses of the members for clients, as host:port.
	Endpoints []string `json:"endpoints"`
	// Control is the URL for the commands of package verbs. Their paths, such as /kill/2, are appended to it.
	Control string `json:"control"`
	// TLS lists the files that clients need with --tls.
	TLS *clientFiles `json:"tls,omitempty"`
}

type clientFiles struct {
	CA   string `json:"ca"`
	Cert string `json:"cert"`
	Key  string `json:"key"`
}

// files returns the paths of the files that clients need with --tls, or nil without --tls.
func (o *options) files() *clientFiles {
	if !o.tls {
		return nil
	}
	c := certificatesIn(absolute(o.dataDir))
	return &clientFiles{c.authority, c.clientCert, c.clientKey}
}

// serveControl lets programs on this machine control a cluster, with the commands of package verbs. A token is not necessary: the port is
// open only to programs on this machine, and accepts only the commands of the prompt. Requests from pages in a browser are refused.
func serveControl(c verbs.Cluster) (*httpServer, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("control port: %w", err)
	}
	s, handler := &httpServer{listener: l}, verbs.Handler(c)
	s.serve(func(w http.ResponseWriter, r *http.Request) {
		if code, message := control.Refusal(r); code != 0 {
			verbs.Refuse(w, &verbs.Error{Code: code, Message: message})
			return
		}
		handler.ServeHTTP(w, r)
	})
	return s, nil
}

// errInputClosed is the error of a run whose input was closed before the cluster served clients.
var errInputClosed = errors.New("standard input is closed; with --json, keep it open for as long as the cluster is needed")

// runForProgram runs a cluster of processes for the program that started this one.
func runForProgram(o *options) (err error) {
	var remove func() error
	if o.dataDir, remove, err = tempDir(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	environ := memberEnv(os.Environ(), o.members)
	var specs []spec
	at := func(basePort int) ([]spec, error) {
		o.basePort = basePort
		return o.specs(), checkPorts(o.specs())
	}
	if o.given["base-port"] {
		specs, err = at(o.basePort)
	} else {
		var release func()
		specs, release, err = withFreePorts(at)
		defer release()
	}
	if err == nil {
		err = checkExtra(specs, environ)
	}
	if err == nil {
		err = o.restoreSource(specs)
	}
	if err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	var client *tls.Config
	if o.tls {
		if client, err = certificatesIn(o.dataDir).client(); err != nil {
			return err
		}
	}
	output := &tail{}
	c := newCluster(o, program, environ, lineWriter(output), client)
	if o.logs {
		c.out = lineWriter(os.Stderr)
	}
	for _, s := range specs {
		if err := c.add(s); err != nil {
			return err
		}
	}
	api, err := serveControl(processes{c})
	if err != nil {
		return err
	}
	defer api.stop()
	ctx, cancel := untilSignal()
	defer cancel()
	o.untilUnneeded(cancel)
	served := false
	c.serves = func() {
		served = true
		out := addresses{Control: api.url(), TLS: o.files()}
		for _, s := range specs {
			out.Endpoints = append(out.Endpoints, s.clientAddress())
		}
		_ = json.NewEncoder(os.Stdout).Encode(out) // fails only if the parent process has ended; then the cluster ends as well
	}
	err = c.run(ctx, make(chan string))
	switch {
	case err != nil && !o.logs:
		return fmt.Errorf("%w\n%s", err, output.String())
	case err == nil && !served && context.Cause(ctx) != nil:
		return errInputClosed
	}
	return err
}
