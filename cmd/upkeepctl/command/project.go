package command

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/cmd/internal/project"
	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/endpoints"
	"github.com/upkeep-kv/upkeep/internal/tcpport"
)

// followProject sets the endpoints and the certificates to those of the project's local cluster, unless the user has
// chosen endpoints. The default port may belong to the cluster of another project. Call it after applyEnvironment.
func (c *connector) followProject(cmd *cobra.Command) error {
	flags := cmd.Root().PersistentFlags()
	if c.host != nil || c.dial != nil || flags.Changed("endpoints") || c.opts.endpoints.Domain() != "" {
		return nil
	}
	dir := project.Find()
	if dir == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), max(c.opts.commandTimeout, c.opts.dialTimeout))
	defer cancel()
	var cluster struct{ Environ []string }
	switch _, err := project.Await(ctx, dir, &cluster); {
	case errors.Is(err, project.ErrNotRunning):
		return checkDefaultPort(dir)
	case err != nil:
		return fmt.Errorf("the cluster in %s does not answer: look at its terminal, or name members with --endpoints",
			dir)
	}
	settings := map[string]string{}
	for _, pair := range cluster.Environ {
		name, value, _ := strings.Cut(pair, "=")
		settings[strings.ToLower(strings.TrimPrefix(name, "ETCDCTL_"))] = value
	}
	if c.standsInFor != "" { // scripts for etcdctl count on one endpoint, and its snapshot save refuses more
		settings["endpoints"], _, _ = strings.Cut(settings["endpoints"], ",")
	}
	if flags.Changed("cert") || flags.Changed("key") { // a certificate may name a user
		delete(settings, "cert")
		delete(settings, "key")
	}
	var errs []error
	for _, name := range []string{"endpoints", "cacert", "cert", "key"} {
		if settings[name] != "" && !flags.Changed(name) {
			errs = append(errs, flags.Set(name, settings[name]))
		}
	}
	return errors.Join(errs...)
}

// checkDefaultPort returns an error if the default endpoint belongs to the cluster of another project than that in dir.
// Any other server there, such as a forwarded port, is one that the user may mean.
func checkDefaultPort(dir string) error {
	user := tcpport.User(netip.MustParseAddrPort(endpoints.Default))
	other := project.UsingPort(&user)
	switch {
	case other != "":
		other = "belongs to the cluster in " + other
	case runtime.GOOS != "linux" && strings.HasPrefix(filepath.Base(user.Command), "upkeep"):
		other = "may belong to that of another project" // only Linux shows the data directory of a process
	default:
		return nil
	}
	return fmt.Errorf("the cluster in %s is not running, and %s %s: start yours with `upkeep local start` and a free "+
		"--base-port, or name members with --endpoints", dir, endpoints.Default, other)
}
