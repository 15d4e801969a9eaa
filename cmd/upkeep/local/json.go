package local

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"
)

// addresses is what a program needs to use a cluster. With --json, it is printed as one line of JSON.
type addresses struct {
	// Endpoints are the addresses of the members for clients, as host:port.
	Endpoints []string `json:"endpoints"`
	// Control is the URL for the commands of package verbs. Their paths, such as /kill/2, are appended to it.
	Control string `json:"control"`
	// SecretControl is a URL like Control that also works for other users.
	SecretControl string `json:"secretControl"`
	// TLS lists the files that clients need with --tls.
	TLS *clientFiles `json:"tls,omitempty"`
}

type clientFiles struct {
	CA   string `json:"ca"`
	Cert string `json:"cert"`
	Key  string `json:"key"`
}

// errInputClosed is the error of a run whose input was closed before the cluster served clients.
var errInputClosed = errors.New("standard input is closed; with --json, keep it open for as long as the cluster is needed")

func (i *instance) addresses() addresses {
	a := addresses{Endpoints: i.Endpoints(), Control: i.url, SecretControl: i.url}
	if i.trustsUser() && knowsUsers() {
		a.Control = i.api.url()
	}
	if plan := i.Plan(); plan.TLS {
		files := plan.Certificates()
		a.TLS = &clientFiles{absolute(files.Authority), absolute(files.ClientCert), absolute(files.ClientKey)}
	}
	return a
}

// longestStop is how long the clusters may take to stop once standard input is closed.
const longestStop = 5 * time.Second

// runForProgram runs clusters for the program that has started this one, until standard input is closed.
func (o *options) runForProgram(ctx context.Context) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	return o.withWorkspace(ctx, os.Stderr, func(w *workspace) error {
		w.quit = func() { end(nil) }
		o.untilUnneeded(func() {
			// The command "advance" cannot be interrupted while its cluster is busy, for example with elections that
			// never succeed.
			if end(errInputClosed); o.Virtual {
				time.AfterFunc(longestStop, func() {
					_ = os.RemoveAll(w.config.Dir)
					os.Exit(1)
				})
			}
		})
		return w.serveInstances(ctx)
	})
}

func (w *workspace) serveInstances(ctx context.Context) error {
	all, errs := make([]*instance, w.instances), make([]error, w.instances)
	var starts, stops sync.WaitGroup
	for n := range all {
		config := w.config
		if w.Virtual {
			config.Engine.DataDir = filepath.Join(config.Dir, strconv.Itoa(n+1))
		}
		starts.Go(func() { all[n], errs[n] = w.launchForProgram(ctx, config) })
	}
	starts.Wait()
	err := cmp.Or(cmp.Or(errs...), context.Cause(ctx))
	if err == nil {
		err = w.printInstances(all)
		<-ctx.Done()
	}
	for n, i := range all {
		if errs[n] = nil; i != nil {
			stops.Go(func() { errs[n] = i.stop() })
		}
	}
	stops.Wait()
	return errors.Join(append(errs, err)...)
}

func (o *options) printInstances(all []*instance) error {
	out := make([]addresses, len(all))
	for i := range all {
		out[i] = all[i].addresses()
	}
	if o.given["instances"] {
		return json.NewEncoder(os.Stdout).Encode(map[string][]addresses{"instances": out})
	}
	return json.NewEncoder(os.Stdout).Encode(out[0])
}
