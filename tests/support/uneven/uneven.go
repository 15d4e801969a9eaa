// Package uneven generates writes like those of real programs: objects that stay, hot keys between them, queues, keys
// with leases, and mass deletions. Values have 10 B to 1 MB. A load that overwrites values of one size flatters a
// store, because its compactions free whole pages, and each free page fits the next value.
package uneven

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	smallest, largest = 10, 1_000_000 // bytes in a value
	// overhead is about the size of a change in the database, without its value.
	overhead = 80
	// A transaction ends after txnOps operations, or once it has txnBytes.
	txnOps, txnBytes = 100, 100_000
	// Objects are spread over groups, and a mass deletion removes one of them.
	groups       = 8
	hotKeys      = 200
	queueLength  = 100
	leaseSeconds = 10
)

// Generator produces the writes of one seed. It belongs to one goroutine.
type Generator struct {
	// Values returns the next value. By default, all values are parts of 2 MB of noise. That is fast, but a compressor
	// finds these parts again.
	Values func(size int) string

	rng   *rand.Rand
	limit int64

	// The seed chooses these properties of the data.
	objectSizes, hotSizes sizes
	objectShare           float64 // of the operations
	packedFill            float64

	objects     [groups]int64 // bytes in each group
	hot         [hotKeys]int64
	data        int64 // the sum of objects and hot
	serial, job int   // the numbers of the next object, and of the next job in the queue
	nextHot     int
}

// sizes is a range in which each order of magnitude is equally likely.
type sizes struct{ from, to float64 }

// Kinds is the number of consecutive seeds whose objects have different sizes.
const Kinds = 6

// objectSizes includes a little more than half a page, and than a whole one. These sizes waste the most space in bbolt.
var objectSizes = [Kinds]sizes{
	{smallest, largest}, {4000, 20_000}, {500, 1500}, {2050, 2200}, {100, 100_000}, {4100, 4200},
}

// packedFill is how well a defragmentation fills pages at least, for each of the objectSizes. Small changes between the
// objects make it worse, because a leaf of several pages has at most four keys.
var packedFill = [Kinds]float64{0.85, 0.8, 0.8, 0.65, 0.85, 0.6}

// New returns a generator whose current data stays below about dataBytes. No value exceeds an eighth of this size.
func New(seed uint64, dataBytes int64) *Generator {
	rng := rand.New(rand.NewPCG(seed, 1))
	bytes := make([]byte, 2*largest)
	for i := range bytes {
		bytes[i] = byte(rng.Uint32())
	}
	noise := string(bytes)
	return &Generator{
		Values: func(size int) string { return noise[rng.IntN(largest):][:size] },
		rng:    rng, limit: dataBytes, objectSizes: objectSizes[seed%Kinds],
		packedFill: packedFill[seed%Kinds],
		hotSizes:   sizes{smallest, []float64{50, 1000, 10_000}[rng.IntN(3)]}, objectShare: 0.2 + 0.5*rng.Float64(),
	}
}

// Write is one transaction.
type Write struct {
	// Bytes is about the size that the transaction adds to the history, without the tombstones of a mass deletion.
	Bytes      int64
	dataBefore int64
	packedFill float64
	ops        []clientv3.Op
	session    string // a key that is written with a new lease, and left to expire; "" for none
}

// Send executes the write.
func (w Write) Send(ctx context.Context, client *clientv3.Client) error {
	if w.session != "" {
		lease, err := client.Grant(ctx, leaseSeconds)
		if err != nil {
			return err
		}
		w.ops = append(w.ops, clientv3.OpPut(w.session, "connected", clientv3.WithLease(lease.ID)))
	}
	_, err := client.Txn(ctx).Then(w.ops...).Commit()
	return err
}

// Fill sends writes until the data has almost reached its limit.
func (g *Generator) Fill(ctx context.Context, client *clientv3.Client) error {
	for g.data < g.limit*9/10 {
		if err := g.Next().Send(ctx, client); err != nil {
			return err
		}
	}
	return nil
}

// Next returns the next write.
func (g *Generator) Next() (w Write) {
	w.dataBefore, w.packedFill = g.data, g.packedFill
	if g.data >= g.limit {
		group := g.rng.IntN(groups)
		g.data, g.objects[group] = g.data-g.objects[group], 0
		w.ops = append(w.ops, clientv3.OpDelete(fmt.Sprintf("objects/%d/", group), clientv3.WithPrefix()))
		return w
	}
	if g.rng.IntN(20) == 0 {
		w.session, w.Bytes = fmt.Sprint("sessions/", g.serial), 2*overhead
	}
	for n := 1 + g.rng.IntN(txnOps); len(w.ops) < n && w.Bytes < txnBytes; {
		g.add(&w)
	}
	return w
}

// add adds a random operation to w.
func (g *Generator) add(w *Write) {
	switch chance := g.rng.Float64(); {
	case chance < g.objectShare:
		group := g.rng.IntN(groups)
		size := g.put(w, fmt.Sprintf("objects/%d/%d", group, g.serial), g.objectSizes)
		g.objects[group], g.data, g.serial = g.objects[group]+size, g.data+size, g.serial+1
	case chance < 0.9: // the keys take turns, because a transaction must not write a key twice
		i := g.nextHot
		size := g.put(w, fmt.Sprint("hot/", i), g.hotSizes)
		g.hot[i], g.data, g.nextHot = size, g.data+size-g.hot[i], (i+1)%hotKeys
	default:
		g.put(w, fmt.Sprint("queue/", g.job), sizes{smallest, 1000})
		w.ops = append(w.ops, clientv3.OpDelete(fmt.Sprint("queue/", g.job-queueLength)))
		w.Bytes, g.job = w.Bytes+overhead, g.job+1
	}
}

// put adds a put to w, and returns its size in the database.
func (g *Generator) put(w *Write, key string, s sizes) int64 {
	size := min(int64(s.from*math.Pow(s.to/s.from, g.rng.Float64())), g.limit/groups)
	w.ops = append(w.ops, clientv3.OpPut(key, g.Values(int(size))))
	w.Bytes += size + overhead
	return size + overhead
}
