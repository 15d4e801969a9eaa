package command

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
)

// This file has the functions with which each command declares its arguments, in cobra.Command.Args. No command ignores
// an argument: `endpoint health URL` would report the health of another member, and `put key $json` would store one
// word. The errors do not repeat the arguments, because one of them may be a password.

// noArguments declares a command without arguments.
func noArguments(cmd *cobra.Command, args []string) error { return atMost(0)(cmd, args) }

// atMost declares a command with up to n arguments.
func atMost(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) <= n {
			return nil
		}
		allowed := fmt.Sprintf("at most %d arguments", n)
		switch n {
		case 0:
			allowed = "no arguments"
		case 1:
			allowed = "at most 1 argument"
		}
		name := cmd.Name()
		if cmd.Parent().HasParent() {
			name = cmd.Parent().Name() + " " + name
		}
		message := fmt.Sprintf("%s takes %s, but got %d", name, allowed, len(args))
		if n > 0 {
			message += "; put an argument with spaces in quotes"
		}
		return tooMany(cmd, args, message)
	}
}

// oneArgument declares a command with exactly one argument. Its error and exit code are cobra's, as in etcdutl.
func oneArgument(cmd *cobra.Command, args []string) error {
	if err := cobra.ExactArgs(1)(cmd, args); err != nil {
		return fmt.Errorf("%w%s", err, addressHint(cmd, args))
	}
	return nil
}

// atLeast declares the arguments that a command needs, with the error text for fewer.
func atLeast(n int, message string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < n {
			return badArgs("%s", message)
		}
		return nil
	}
}

// between declares a command whose error text is the same for too few and too many arguments, as most of etcdctl's are.
func between(least, most int, message string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > most {
			return tooMany(cmd, args, message)
		}
		return atLeast(least, message)(cmd, args)
	}
}

// addressLike matches an argument that begins with a URL, an IPv4 address, or a host with a port.
var addressLike = lazyregexp.New(`^(?i:https?|unixs?)://|^(\d+(\.\d+){3}|(\[.*\]|[\w.-]+):\d{4,5})(,|$)`)

// tooMany returns the error for surplus arguments.
func tooMany(cmd *cobra.Command, args []string, message string) error {
	return badArgs("%s%s", message, addressHint(cmd, args))
}

// addressHint returns a further line that names the flag for addresses, if one of the arguments is an address.
func addressHint(cmd *cobra.Command, args []string) string {
	flag := "endpoints"
	if cmd.Flags().Lookup("peer-urls") != nil {
		flag = "peer-urls"
	}
	if cmd.Flags().Lookup(flag) == nil || !slices.ContainsFunc(args, addressLike.MatchString) {
		return ""
	}
	return "\nThe addresses of members belong in --" + flag + ", with commas between them."
}
