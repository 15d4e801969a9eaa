package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/endpoints"
	"github.com/upkeep-kv/upkeep/internal/routine"
)

// mirrorReport is how often make-mirror prints the number of keys it has written.
const mirrorReport = 30 * time.Second

type mirrorFlags struct {
	prefix, destPrefix string
	noDestPrefix       bool
	deleteExtra        bool
	rev                int64
	maxOps             uint
	dest               globalOptions // connection settings for the destination, from the --dest flags
}

func newMakeMirror(a *app) *cobra.Command {
	var f mirrorFlags
	cmd := &cobra.Command{
		Use:   "make-mirror [options] <destination>",
		Short: "Copies keys to another cluster and keeps them up to date until interrupted",
		Long: `Copies keys to another cluster, and keeps them up to date until interrupted.

When it starts, it writes the keys that differ at the destination. It deletes
those that were deleted at the source while no mirror was running, and prints
their number. The history of the source must still contain the deletion and the
value that the destination has. A compaction removes this history.

Other keys that exist only at the destination are kept, and their number is
printed: they may belong to somebody else. If the mirrored range at the
destination contains nothing but the mirror, add --delete-extra. The range then
equals that of the source, however long no mirror was running. Keys outside of
the range are never changed. It consists of the keys that begin with
--dest-prefix or, without this flag, with --prefix. With neither of them, or
with --no-dest-prefix, it consists of all keys.

With --rev, only the changes from that revision on are copied.`,
	}
	flags := cmd.Flags()
	flags.StringVar(&f.prefix, "prefix", "", "mirror only keys with this prefix")
	flags.Int64Var(&f.rev, "rev", 0, "mirror only changes from this revision on, not the existing keys")
	flags.UintVar(&f.maxOps, "max-txn-ops", 128, "maximum number of changes in one transaction at the destination")
	flags.StringVar(&f.destPrefix, "dest-prefix", "", "prefix that replaces the mirrored one at the destination")
	flags.BoolVar(&f.noDestPrefix, "no-dest-prefix", false, "remove the mirrored prefix at the destination")
	flags.BoolVar(&f.deleteExtra, "delete-extra", false, "at the start, delete all keys in the mirrored range that the source does not have, unless it has none")
	flags.StringVar(&f.dest.cert, "dest-cert", "", "client certificate file for the destination")
	flags.StringVar(&f.dest.key, "dest-key", "", "client key file for the destination")
	flags.StringVar(&f.dest.cacert, "dest-cacert", "", "file with the certificate authorities for verifying the destination")
	flags.BoolVar(&f.dest.insecureTransport, "dest-insecure-transport", true, "disable transport security to the destination")
	flags.StringVar(&f.dest.user, "dest-user", "", "username[:password] at the destination (prompts if there is no password)")
	flags.StringVar(&f.dest.password, "dest-password", "", "password at the destination (then --dest-user has only the name)")
	cmd.Args = between(1, 1, "make-mirror takes one destination argument")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if f.destPrefix != "" && f.noDestPrefix {
			return badArgs("`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one")
		}
		return a.makeMirror(cmd, args[0], &f)
	}
	return cmd
}

func (a *app) makeMirror(cmd *cobra.Command, destination string, f *mirrorFlags) error {
	source, _, err := a.connect(cmd)
	if err != nil {
		return err
	}
	defer closeClient(source)
	there := a.connector
	there.opts.cert, there.opts.key, there.opts.cacert = f.dest.cert, f.dest.key, f.dest.cacert
	there.opts.insecureTransport, there.opts.insecureSkipVerify = f.dest.insecureTransport, false
	there.opts.user, there.opts.password, there.opts.token = f.dest.user, f.dest.password, ""
	there.opts.endpoints = endpoints.Source{} // the certificate of the destination is for its own name
	dest, err := there.clientFor([]string{destination})
	if err != nil {
		return err
	}
	defer closeClient(dest)
	if err := a.awaitConnection(cmd, source); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if err := there.awaitConnection(cmd, dest); err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	m := &mirroring{f: f, source: source, dest: dest, notices: a.err}
	reported := make(chan struct{})
	go func() {
		defer close(reported)
		tick := time.NewTicker(mirrorReport)
		defer tick.Stop()
		for routine.Await(ctx, tick.C) == nil {
			fmt.Fprintln(a.out, m.total.Load())
		}
	}()
	err = m.run(ctx)
	cancel()
	<-reported
	return err
}

// mirroring writes the changes to the destination.
type mirroring struct {
	f            *mirrorFlags
	source, dest *clientv3.Client
	notices      io.Writer
	total        atomic.Int64 // number of keys written and deleted
	ops          []clientv3.Op
	bytes        int   // size of the values in ops, during the first copy
	rev          int64 // revision of the changes in ops
}

func (m *mirroring) run(ctx context.Context) error {
	next := m.f.rev
	if next <= 1 {
		copied, err := m.copy(ctx)
		if err != nil {
			return err
		}
		next = copied + 1
	}
	for resp := range m.source.Watch(ctx, m.f.prefix, clientv3.WithPrefix(), clientv3.WithRev(next)) {
		if resp.CompactRevision != 0 {
			return rpctypes.ErrCompacted
		}
		if err := resp.Err(); err != nil {
			return err
		}
		for _, event := range resp.Events {
			if err := m.add(ctx, (*mvccpb.Event)(event)); err != nil {
				return err
			}
		}
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	return errors.New("the watch of the source has ended")
}

// add queues a change. Changes that have the same revision at the source are written in one transaction at the
// destination. If there are more than --max-txn-ops, they are divided among several transactions.
func (m *mirroring) add(ctx context.Context, event *mvccpb.Event) error {
	if event.Kv.ModRevision != m.rev || uint(len(m.ops)) >= m.f.maxOps {
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	m.rev = event.Kv.ModRevision
	key := m.name(event.Kv.Key)
	if event.Type == mvccpb.Event_DELETE {
		m.ops = append(m.ops, clientv3.OpDelete(key))
	} else {
		m.ops = append(m.ops, clientv3.OpPut(key, string(event.Kv.Value)))
	}
	return nil
}

func (m *mirroring) flush(ctx context.Context) error {
	if len(m.ops) == 0 {
		return nil
	}
	if _, err := m.dest.Txn(ctx).Then(m.ops...).Commit(); err != nil {
		return err
	}
	m.total.Add(int64(len(m.ops)))
	m.ops, m.bytes = nil, 0
	return nil
}

// name returns the name of the key at the destination.
func (m *mirroring) name(key []byte) string {
	return m.destPrefix() + strings.TrimPrefix(string(key), m.f.prefix)
}

// destPrefix returns the prefix of all mirrored keys at the destination.
func (m *mirroring) destPrefix() string {
	if m.f.destPrefix == "" && !m.f.noDestPrefix {
		return m.f.prefix
	}
	return m.f.destPrefix
}
