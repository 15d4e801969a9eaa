package command

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/endpoints"
)

// globalOptions are the flags that every command accepts.
type globalOptions struct {
	endpoints      endpoints.Source
	writeOut       string
	hex            bool
	debug          bool
	dialTimeout    time.Duration
	commandTimeout time.Duration

	keepaliveTime    time.Duration
	keepaliveTimeout time.Duration
	maxRequestBytes  int
	maxRecvBytes     int

	insecureTransport  bool
	insecureSkipVerify bool
	cert, key, cacert  string
	user, password     string
	token              string
}

func (o *globalOptions) register(root *cobra.Command) {
	f := root.PersistentFlags()
	o.endpoints.Register(f)
	f.StringVarP(&o.writeOut, "write-out", "w", "simple", "output format (fields, json, protobuf, simple, table)")
	f.BoolVar(&o.hex, "hex", false, "print byte strings as hex encoded strings")
	f.BoolVar(&o.debug, "debug", false, "print the effective settings and gRPC's connection log")
	f.DurationVar(&o.dialTimeout, "dial-timeout", 2*time.Second, "timeout for authentication and other connection setup")
	f.DurationVar(&o.commandTimeout, "command-timeout", 5*time.Second, "timeout for short commands")
	f.DurationVar(&o.keepaliveTime, "keepalive-time", 2*time.Second, "interval of keepalive pings on a connection")
	f.DurationVar(&o.keepaliveTimeout, "keepalive-timeout", 6*time.Second, "timeout for the response to a keepalive ping")
	f.IntVar(&o.maxRequestBytes, "max-request-bytes", 0, "maximum size of a request in bytes (0 means 2 MiB)")
	f.IntVar(&o.maxRecvBytes, "max-recv-bytes", 0, "maximum size of a response in bytes (0 means no limit)")
	f.BoolVar(&o.insecureTransport, "insecure-transport", true, "disable transport security")
	f.BoolVar(&o.insecureSkipVerify, "insecure-skip-tls-verify", false, "do not verify the server's certificate (tests only)")
	f.StringVar(&o.cert, "cert", "", "client certificate file")
	f.StringVar(&o.key, "key", "", "client key file")
	f.StringVar(&o.cacert, "cacert", "", "file with the certificate authorities for verifying servers")
	f.StringVar(&o.user, "user", "", "username[:password] to authenticate with (prompts if there is no password)")
	f.StringVar(&o.password, "password", "", "password to authenticate with (then --user has only the name)")
	f.StringVar(&o.token, "auth-jwt-token", "", "JWT to authenticate with, instead of --user and --password")
	// Hide the global flags, so that the help of a command shows only the command's own flags. The command `options`
	// shows the global ones.
	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
}

// validate returns an error if a TLS file was given with an empty name. The usual cause is an unset shell variable. If
// the empty name were ignored, TLS would silently be disabled.
func (o *globalOptions) validate(flags *pflag.FlagSet) error {
	for _, name := range []string{"cert", "key", "cacert"} {
		if flag := flags.Lookup(name); flag.Changed && flag.Value.String() == "" {
			return errors.New("empty string is passed to --" + name + " option")
		}
	}
	return nil
}

func newOptions(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "options",
		Args:  noArguments,
		Short: "Shows the flags that every command accepts",
		Run: func(cmd *cobra.Command, _ []string) {
			global := pflag.NewFlagSet("global", pflag.ContinueOnError)
			cmd.Root().PersistentFlags().VisitAll(func(flag *pflag.Flag) {
				shown := *flag
				shown.Hidden = false
				global.AddFlag(&shown)
			})
			fmt.Fprintf(a.out, "The following options can be passed to any command:\n\n%s", global.FlagUsages())
		},
	}
}
