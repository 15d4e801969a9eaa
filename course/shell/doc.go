// Package shell is the shell of the playground and the labs. It has the language of bash, from mvdan.cc/sh, and the
// tools that guides to etcd use. It starts no processes.
//
//	s := shell.New(shell.Config{Root: dir, Dir: dir, Commands: map[string]shell.Command{"etcdctl": etcdctl}})
//	err := s.Run(ctx, `etcdctl get k -w json | jq .header.revision > revision.txt`, shell.Terminal{Out: os.Stdout})
//
// Scripts also come from links, which anybody can write. So redirections and tools reach only the files below
// Config.Root, curl reaches only Config.Addresses, and a script ends after a fixed number of commands.
//
// Each tool has only its common options. It refuses all others, and never ignores one that would change the result.
package shell
