package manual

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/upkeep-kv/upkeep/tests/support/netns"
)

// The warnings that a section must have if its procedure loses a key, cancels a watcher, or lets it miss a change.
var (
	warnsOfLoss   = regexp.MustCompile(`\*\*[^*]*[Ww]rites [^*]*are lost[^*]*\*\*`)
	warnsOfCancel = regexp.MustCompile(`cancels (the|their) watchers|watchers are cancelled`)
	warnsOfMiss   = regexp.MustCompile(`\*\*Restart the clients`)
)

const witnessPrefix = "witness/"

// witness is a client that runs during the procedures of a page, as that of an application would.
type witness struct {
	network  *network
	machines []string // of the watcher

	keys         int      // number of keys that were written
	safe, atRisk []string // the acknowledged keys, by whether the procedure must keep them
	watcher      *clientv3.Client
	events       clientv3.WatchChan // nil between a check and the next write
	seen         []string           // the keys in the events
	cancelled    error
}

// witness returns the witness of the cluster to which a machine belongs.
func (n *network) witness(machine string) *witness {
	isReader := machine == ""
	if n.witnesses[isReader] == nil {
		w := &witness{network: n, machines: []string{"m1", "m2", "m3"}}
		if isReader {
			w.machines = []string{""}
		}
		n.witnesses[isReader] = w
	}
	return n.witnesses[isReader]
}

func endpoint(machine string) string {
	if machine == "" {
		return "127.0.0.1:2379"
	}
	return "10.0.0." + strings.TrimPrefix(machine, "m") + ":2379"
}

// connect returns a client whose connections begin on the machines themselves, because a cluster without users serves
// no others.
func (w *witness) connect(machines ...string) *clientv3.Client {
	var endpoints []string
	spaces := map[string]*netns.Namespace{}
	for _, name := range machines {
		endpoints = append(endpoints, endpoint(name))
		spaces[endpoint(name)] = w.network.machine(name).space
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) { return spaces[address].Dial(ctx, address) }
	const pause = 200 * time.Millisecond // by default, it grows to minutes while a member is down
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(dial),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff: backoff.Config{BaseDelay: pause, MaxDelay: pause}, MinConnectTimeout: time.Minute,
			}),
		},
	})
	must(w.network.t, err)
	w.network.t.Cleanup(func() { client.Close() })
	return client
}

// do executes an instruction of a page through one machine. section is the text around the instruction.
func (w *witness) do(instruction, machine, section string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client := w.connect(machine)
	defer client.Close()
	switch instruction {
	case "write":
		return w.write(ctx, client, &w.safe)
	case "risk":
		return w.write(ctx, client, &w.atRisk)
	case "check":
		return w.check(ctx, client, section)
	}
	return fmt.Errorf("the witness cannot %s", instruction)
}

// put writes a new key, and returns it when it is acknowledged.
func (w *witness) put(ctx context.Context, client *clientv3.Client) (key string, revision int64, err error) {
	w.keys++
	key = fmt.Sprint(witnessPrefix, w.keys)
	for ; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) { // there may be an election
		var r *clientv3.PutResponse
		if r, err = client.Put(ctx, key, "acknowledged"); err == nil {
			return key, r.Header.Revision, nil
		}
	}
	return "", 0, errors.Join(err, ctx.Err())
}

// write adds some keys to a list. It returns when the watcher has seen them, and so has the newest revision.
func (w *witness) write(ctx context.Context, client *clientv3.Client, list *[]string) error {
	for range 10 {
		key, revision, err := w.put(ctx, client)
		if err != nil {
			return err
		}
		*list = append(*list, key)
		if w.events == nil {
			w.watch(revision)
		}
		// The setup of an example may force the cluster. Its clients then start over.
		if list == &w.atRisk && !w.await(key, patience) && w.cancelled != nil {
			w.watch(revision)
		}
		if !w.await(key, patience) {
			return fmt.Errorf("before the procedure, the watcher has not seen %s: %v", key, w.cancelled)
		}
	}
	return nil
}

// watch starts the watcher anew, as a client does when it is restarted.
func (w *witness) watch(revision int64) {
	if w.watcher != nil {
		w.watcher.Close()
	}
	w.watcher, w.cancelled = w.connect(w.machines...), nil
	w.events = w.watcher.Watch(context.Background(), witnessPrefix, clientv3.WithPrefix(), clientv3.WithRev(revision))
}

// await reports whether the watcher sees a key within a time.
func (w *witness) await(key string, limit time.Duration) bool {
	for timeout := time.After(limit); w.cancelled == nil && !slices.Contains(w.seen, key); {
		select {
		case r := <-w.events:
			w.cancelled = r.Err()
			for _, e := range r.Events {
				w.seen = append(w.seen, string(e.Kv.Key))
			}
		case <-timeout:
			return false
		}
	}
	return w.cancelled == nil
}

// check compares the effects of a procedure with the warnings in its section.
func (w *witness) check(ctx context.Context, client *clientv3.Client, section string) error {
	if w.events == nil {
		return errors.New("the witness has written nothing since its last check")
	}
	if err := w.checkWatcher(ctx, client, section); err != nil {
		return err
	}
	r, err := client.Get(ctx, witnessPrefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	present := map[string]bool{}
	for _, kv := range r.Kvs {
		present[string(kv.Key)] = true
	}
	missing := func(keys []string) []string {
		return slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return present[key] })
	}
	switch {
	case len(missing(w.safe)) > 0:
		return fmt.Errorf("the procedure has lost the acknowledged keys %v", missing(w.safe))
	case len(missing(w.atRisk)) < len(w.atRisk):
		return errors.New("keys at risk have survived, so the example does not show the loss")
	case len(w.atRisk) > 0 && !warnsOfLoss.MatchString(section):
		return fmt.Errorf("the procedure loses writes, but the section does not match %s", warnsOfLoss)
	}
	w.atRisk, w.events = nil, nil
	return nil
}

// checkWatcher writes keys until the watcher sees one, or is cancelled. A watcher that waits for a lost revision
// misses the keys before this revision.
func (w *witness) checkWatcher(ctx context.Context, client *clientv3.Client, section string) error {
	var written []string
	isSeen := func(key string) bool { return slices.Contains(w.seen, key) }
	for w.cancelled == nil && !slices.ContainsFunc(written, isSeen) {
		key, _, err := w.put(ctx, client)
		if err != nil {
			return fmt.Errorf("the watcher has seen none of %d new keys: %w", len(written), err)
		}
		written = append(written, key)
		w.await(key, 200*time.Millisecond)
	}
	switch {
	case warnsOfCancel.MatchString(section) && w.cancelled == nil:
		return errors.New("the section says that watchers are cancelled, but this one continues")
	case warnsOfCancel.MatchString(section), warnsOfMiss.MatchString(section):
	case w.cancelled != nil:
		return fmt.Errorf("the watcher is cancelled, but the section does not say so: %w", w.cancelled)
	case !isSeen(written[0]):
		return fmt.Errorf("the watcher has silently missed writes, but the section does not match %s", warnsOfMiss)
	}
	return nil
}
