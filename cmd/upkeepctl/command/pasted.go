package command

import (
	"context"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/upkeep-kv/upkeep/internal/cmdline"
	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// connectionFlags are the global flags that decide which cluster a command reaches, and as whom.
var connectionFlags = []string{
	"endpoints", "discovery-srv", "discovery-srv-name", "insecure-discovery", "dial-timeout",
	"cacert", "cert", "key", "insecure-transport", "insecure-skip-tls-verify", "user", "auth-jwt-token",
}

// userInEndpoint matches a user and a password in a URL, which the client ignores.
var userInEndpoint = lazyregexp.New(`^(\s*(?i:https?)://)[^/]*@`)

// noteConnection records the connection flags of the command line, which printed commands repeat. Call it before
// applyEnvironment, because the shell passes its variables to a pasted command by itself.
func (c *connector) noteConnection(flags *pflag.FlagSet) {
	for _, name := range connectionFlags {
		if flag := flags.Lookup(name); flag.Changed {
			c.connection = append(c.connection, c.repeat(flag)...)
		}
	}
}

// askForMarks returns the options with which members keep the marks of the commands in their texts.
func askForMarks() []grpc.DialOption {
	ask := func(ctx context.Context) context.Context {
		return metadata.AppendToOutgoingContext(ctx, cmdline.MarksKey, "true")
	}
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
			invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			return invoke(ask(ctx), method, req, reply, conn, options...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn,
			method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(ask(ctx), desc, conn, method, options...)
		}),
	}
}

// repeat returns a flag for a printed command, without secrets. A user's password is left out, so that the command
// asks for it.
func (c *connector) repeat(flag *pflag.Flag) []string {
	value := flag.Value.String()
	switch flag.Name {
	case "endpoints":
		endpoints := strings.Split(value[1:len(value)-1], ",") // a list is in brackets
		for i, e := range endpoints {
			endpoints[i] = userInEndpoint.ReplaceAllString(e, "$1")
		}
		value = strings.Join(endpoints, ",")
	case "auth-jwt-token":
		if value != "" {
			return []string{fromVariable(flag.Name)}
		}
	case "user":
		name, _, hasColon := strings.Cut(value, ":")
		if password, _ := c.lookupVariable("PASSWORD"); hasColon && (password != "" || c.opts.password != "") {
			// The colon is a part of the name, unless a password was given twice by mistake.
			return []string{fromVariable("user"), fromVariable("password")}
		}
		value = name
	}
	return []string{cmdline.Word("--" + flag.Name + "=" + value)}
}

// fromVariable returns a flag whose value the shell takes from the flag's variable. While that is not set, the shell
// names it and runs nothing, so the command cannot run as somebody else.
func fromVariable(flag string) string {
	return "--" + flag + `="${` + environmentName("ETCDCTL_", flag) + `:?}"`
}
