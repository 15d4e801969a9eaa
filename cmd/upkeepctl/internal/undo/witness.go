package undo

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/upkeep-kv/upkeep/cmd/upkeepctl/internal/keyspace"
)

var (
	// ErrOtherCluster matches the errors about a plan or a history that does not belong to the cluster.
	ErrOtherCluster = errors.New("it belongs to another cluster")
	// ErrUnconfirmed means that the cluster has kept nothing by which to recognize a plan or a history.
	ErrUnconfirmed = errors.New("no key shows that it belongs to this cluster")
)

// witnessCount is the number of keys that a plan samples, among its own and among all keys.
const witnessCount = 24

// witness describes a key at a revision. If the key was missing, created is 0.
type witness struct {
	key               string
	at                int64
	created, modified int64
	hash              uint64 // of the value
}

func witnessOf(at int64, key []byte, pair *mvccpb.KeyValue) witness {
	if pair == nil {
		return witness{key: string(key), at: at}
	}
	sum := sha256.Sum256(pair.Value)
	return witness{string(key), at, pair.CreateRevision, pair.ModRevision, binary.BigEndian.Uint64(sum[:])}
}

func (w witness) line() string {
	return fmt.Sprintf(witnessLine, w.at, w.created, w.modified, w.hash, w.key)
}

// header returns the ID and the revision of the cluster.
func (j *Job) header(ctx context.Context, prefix string) (cluster uint64, revision int64, err error) {
	resp, err := j.KV.Get(ctx, cmp.Or(prefix, "\x00"), clientv3.WithCountOnly())
	if err != nil {
		return 0, 0, err
	}
	return resp.Header.ClusterId, resp.Header.Revision, nil
}

// ClusterID returns the ID of the job's cluster.
func (j *Job) ClusterID(ctx context.Context) (uint64, error) {
	id, _, err := j.header(ctx, j.Prefix)
	return id, err
}

// Check returns an error unless a plan belongs to the job's cluster. It matches ErrOtherCluster or, unless Force is
// set, ErrUnconfirmed.
func (j *Job) Check(ctx context.Context, p *Plan) error {
	id, revision, err := j.header(ctx, p.prefix)
	switch {
	case err != nil:
		return err
	case id != p.cluster:
		return fmt.Errorf("%w: it is for the cluster %x, and this is %x", ErrOtherCluster, p.cluster, id)
	case revision < p.upTo:
		return fmt.Errorf("%w: it has revision %d, and this cluster is at %d", ErrOtherCluster, p.upTo, revision)
	}
	confirmed := j.Force
	for _, w := range slices.Concat(p.witnesses, p.written) {
		now, confirms, err := j.compare(ctx, w)
		if err != nil {
			return err
		}
		// A run that was killed in its first write has left no witness of it, but the old value is back.
		isBack := p.begun && len(p.written) == 0 && now.modified > p.upTo && now.hash == w.hash
		confirmed = confirmed || confirms || isBack
	}
	if !confirmed {
		return ErrUnconfirmed
	}
	return nil
}

// compare reads the key of a witness at its revision or, after a compaction, in the present. It reports whether the
// cluster has this very pair, and returns an error if the cluster cannot have had it.
func (j *Job) compare(ctx context.Context, w witness) (found witness, confirms bool, err error) {
	pairs, _, err := keyspace.Read(ctx, j.KV, []string{w.key}, w.at)
	compacted := errors.Is(err, rpctypes.ErrCompacted)
	if compacted {
		pairs, _, err = keyspace.Read(ctx, j.KV, []string{w.key}, keyspace.Present)
	}
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return found, false, nil
	case errors.Is(err, rpctypes.ErrFutureRev):
		return found, false, fmt.Errorf("%w: this one has not reached revision %d", ErrOtherCluster, w.at)
	case err != nil:
		return found, false, err
	}
	found = witnessOf(w.at, []byte(w.key), pairs[0])
	switch {
	case found == w:
		return found, w.created != 0, nil
	case compacted && (found.created == 0 || found.created > w.at): // deleted since then
		return found, false, nil
	case compacted && found.created == w.created && found.modified > w.at: // changed since then
		return found, false, nil
	}
	return found, false, fmt.Errorf("%w: the key %q was different here at revision %d", ErrOtherCluster, w.key, w.at)
}
