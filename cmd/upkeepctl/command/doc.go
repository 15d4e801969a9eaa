// Package command implements the commands of upkeepctl, with one file per group.
//
// Each command has a constructor that takes the app (streams, connection, global flags) and returns a cobra command.
// Its Args field declares the arguments (arguments.go), and its RunE function does the work:
//
//	cmd := &cobra.Command{Use: "compaction <revision>"}
//	cmd.Args = between(1, 1, "compaction command needs 1 argument") // exit code 128
//	cmd.RunE = func(cmd *cobra.Command, args []string) error {
//		client, out, err := a.connect(cmd)   // uses the global flags and the environment
//		...
//		return out.Print(resp)               // simple, json, fields, table or protobuf
//	}
//
// An error can carry the exit code of the process (exit.go). Run prints each error once. The package has no global
// state, so tests can run several commands concurrently.
package command
