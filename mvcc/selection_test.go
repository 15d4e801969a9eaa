package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/upkeep-kv/upkeep/proto/mvccpb"
	"github.com/upkeep-kv/upkeep/tests/support/longrun"
)

// naiveSelection filters, sorts and truncates all pairs of a range, which must be in key order.
func naiveSelection(all []*mvccpb.KeyValue, opt RangeOptions) (kvs []*mvccpb.KeyValue, more bool) {
	outside := func(rev int64, b Bounds) bool { return rev < b.Min || (b.Max != 0 && rev > b.Max) }
	field := map[*mvccpb.KeyValue]string{}
	for _, kv := range all {
		fails := outside(kv.CreateRevision, opt.Filter.Created) || outside(kv.ModRevision, opt.Filter.Modified)
		if fails || opt.CountOnly {
			continue
		}
		kv = proto.CloneOf(kv)
		number := []int64{ByVersion: kv.Version, ByCreateRevision: kv.CreateRevision, ByModRevision: kv.ModRevision}
		switch opt.Order.By {
		case ByKey:
			field[kv] = string(kv.Key)
		case ByValue:
			field[kv] = string(kv.Value)
		default:
			field[kv] = fmt.Sprintf("%09d", number[opt.Order.By])
		}
		if opt.KeysOnly {
			kv.Value = nil
		}
		kvs = append(kvs, kv)
	}
	slices.SortStableFunc(kvs, func(a, b *mvccpb.KeyValue) int {
		if opt.Order.Descend {
			a, b = b, a
		}
		return strings.Compare(field[a], field[b])
	})
	if opt.Limit > 0 && int64(len(kvs)) > opt.Limit {
		return kvs[:opt.Limit], true
	}
	return kvs, false
}

// randomSelection returns options for a store at revision newest, in which oldest is the oldest readable revision.
func randomSelection(rng *rand.Rand, oldest, newest int64) RangeOptions {
	sometimes := func(n int64) int64 { return []int64{0, 0, n}[rng.IntN(3)] }
	bounds := func() Bounds { return Bounds{sometimes(rng.Int64N(newest + 1)), sometimes(rng.Int64N(newest + 1))} }
	return RangeOptions{
		Rev:       sometimes(oldest + rng.Int64N(newest-oldest+1)),
		Limit:     []int64{0, 1, 2, 10, 1 + rng.Int64N(2000), math.MaxInt64}[rng.IntN(6)],
		Order:     Order{By: Field(rng.IntN(5)), Descend: rng.IntN(2) == 0},
		Filter:    []Filter{{}, {Created: bounds()}, {Modified: bounds()}, {bounds(), bounds()}}[rng.IntN(4)],
		KeysOnly:  rng.IntN(3) == 0,
		CountOnly: rng.IntN(20) == 0,
		MaxBytes:  sometimes(1 + rng.Int64N(20_000)),
	}
}

// Each round writes many keys in one transaction, so that pairs tie, and then reads: first inside the transaction,
// and then with packed leaves. The keys fill several chunks.
func TestSelectionAgainstModel(t *testing.T) {
	seed, _ := longrun.Seed(t, 1)
	rng := rand.New(rand.NewPCG(seed, 0))
	f := newFixture(t, Config{})
	const keys = 3 * chunkKeys
	name := func(i int) string { return fmt.Sprintf("k%04d", i) }
	states := []map[string]*mvccpb.KeyValue{1: {}} // by revision
	oldest := int64(1)
	check := func(read func(key, end []byte, opt RangeOptions) (*RangeResult, error)) {
		newest, first := int64(len(states)-1), rng.IntN(keys)
		key, end := name(first), []string{"", name(first + 30), "\x00", "\x00"}[rng.IntN(4)]
		opt := randomSelection(rng, oldest, newest)
		what := fmt.Sprintf("seed %d, range %q %q %+v", seed, key, end, opt)
		var all []*mvccpb.KeyValue
		for i := first; i < keys; i++ {
			if kv := states[cmp.Or(opt.Rev, newest)][name(i)]; kv != nil && inRange(name(i), key, end) {
				all = append(all, kv)
			}
		}
		got, err := read([]byte(key), []byte(end), opt)
		for tooLarge := new(TooLargeError); errors.As(err, &tooLarge); got, err = read([]byte(key), []byte(end), opt) {
			if tooLarge.Estimate <= opt.MaxBytes {
				t.Fatalf("%s: the estimate %d would fit", what, tooLarge.Estimate)
			}
			opt.MaxBytes = tooLarge.Estimate
		}
		must(t, err)
		want, more := naiveSelection(all, opt)
		mustEqual(t, what, describeAll(got.KVs), describeAll(want))
		if got.Count != int64(len(all)) || got.More != more || opt.exceeds(got.Bytes) {
			t.Fatalf("%s: count %d, more %v, %d bytes; want %d, %v", what, got.Count, got.More, got.Bytes,
				len(all), more)
		}
	}
	for range 12 {
		f.write(func(w *WriteTxn) {
			rev := int64(len(states))
			state := maps.Clone(states[rev-1])
			for range keys / 4 {
				key := name(rng.IntN(keys))
				if rng.IntN(5) == 0 {
					w.DeleteRange([]byte(key), nil)
					delete(state, key)
					continue
				}
				state[key] = &mvccpb.KeyValue{
					Key: []byte(key), Value: bytes.Repeat([]byte{'a' + byte(rng.IntN(5))}, rng.IntN(40)),
					CreateRevision: cmp.Or(state[key].GetCreateRevision(), rev), ModRevision: rev,
					Version: state[key].GetVersion() + 1, Lease: rng.Int64N(2),
				}
				w.Put([]byte(key), state[key].Value, state[key].Lease)
			}
			states = append(states, state)
			for range 15 {
				check(w.Range)
			}
		})
		if rng.IntN(3) == 0 {
			oldest += 1 + rng.Int64N(f.Revision()-oldest)
			must(t, f.compact(oldest))
			f.reopen() // packs the leaves
		}
		for range 35 {
			check(func(key, end []byte, opt RangeOptions) (*RangeResult, error) {
				return f.Range(t.Context(), key, end, opt)
			})
		}
	}
}

// The memory of a selection must follow its result, and so must the estimate if the result is too large.
func TestSelectionMemory(t *testing.T) {
	f := newFixture(t, Config{})
	const keys, valueBytes, maxBytes = 3000, 1000, 20_000
	for i := range keys {
		f.put(fmt.Sprintf("k%04d", i), fmt.Sprintf("%0*d", valueBytes, i))
	}
	newest := Order{By: ByModRevision, Descend: true}
	for name, c := range map[string]struct {
		opt      RangeOptions
		tooLarge int64 // the number of pairs in the estimate
	}{
		"the newest":           {opt: RangeOptions{Order: newest, Limit: 10}},
		"by value":             {opt: RangeOptions{Order: Order{By: ByValue, Descend: true}, Limit: 10}},
		"the latest changes":   {opt: RangeOptions{Filter: Filter{Modified: Bounds{Min: keys - 8}}}},
		"too many values":      {RangeOptions{Order: newest, Limit: 50}, 50},
		"too many candidates":  {RangeOptions{Order: newest, Limit: 1000}, 1000},
		"the earliest changes": {RangeOptions{Filter: Filter{Modified: Bounds{Max: 501}}}, 500},
		"all keys by value":    {RangeOptions{Order: Order{By: ByValue}, KeysOnly: true}, keys},
	} {
		c.opt.MaxBytes = maxBytes
		res, err := f.Range(t.Context(), []byte("k"), []byte("l"), c.opt)
		tooLarge := new(TooLargeError)
		errors.As(err, &tooLarge)
		least := c.tooLarge * valueBytes
		if tooLarge.Estimate < least || tooLarge.Estimate > least*5/4 || (least == 0 && len(res.KVs) != 10) {
			t.Errorf("%s: %v; want an estimate for %d pairs", name, err, c.tooLarge)
		}
	}
}

// If even the candidates exceed MaxBytes, the estimate must still follow the result, and not the rest of the range.
// Otherwise a small result would be refused, and a transaction would reserve too little for a large one.
func TestEstimateOfUnevenSelection(t *testing.T) {
	f := newFixture(t, Config{})
	const large, small, limit, maxBytes = 300, 3000, 300, 10_000
	for i := range large {
		f.put(fmt.Sprintf("k%04d", i), strings.Repeat("v", 10_000))
	}
	for i := range small {
		f.put(fmt.Sprintf("k%04d", large+i), "v")
	}
	for _, order := range []Order{{By: ByModRevision}, {By: ByModRevision, Descend: true}, {Descend: true}} {
		opt := RangeOptions{Order: order, Limit: limit}
		whole, err := f.Range(t.Context(), []byte("k"), []byte("l"), opt)
		must(t, err)
		opt.MaxBytes = maxBytes
		_, err = f.Range(t.Context(), []byte("k"), []byte("l"), opt)
		tooLarge := new(TooLargeError)
		if !errors.As(err, &tooLarge) || math.Abs(float64(tooLarge.Estimate)/float64(whole.Bytes)-1) > 0.1 {
			t.Errorf("%+v: %v; want an estimate of about %d bytes", order, err, whole.Bytes)
		}
	}
}

// A transaction that writes reads its ranges without a limit. So their first pairs must not make them seem small.
func TestSizeOnlyIsAnUpperBound(t *testing.T) {
	f := newFixture(t, Config{})
	const small, large = 3000, 30
	for i := range small {
		f.put(fmt.Sprintf("k%04d", i), "")
	}
	for i := range large {
		f.put(fmt.Sprintf("k%04d%010000d", small+i, 0), strings.Repeat("v", 100_000+1000*i))
	}
	for i := range small {
		f.put(fmt.Sprintf("k%04d", small+large+i), "")
	}
	for _, opt := range []RangeOptions{
		{}, {KeysOnly: true}, {Limit: small + large},
		{Order: Order{By: ByModRevision}}, {Order: Order{By: ByModRevision}, Limit: small + large},
		{Order: Order{By: ByValue, Descend: true}, Limit: large - 1},
		{Filter: Filter{Modified: Bounds{Min: 3}}, Limit: small + large},
	} {
		whole, err := f.Range(t.Context(), []byte("k"), []byte("l"), opt)
		must(t, err)
		opt.SizeOnly, opt.MaxBytes = true, 10_000
		_, err = f.Range(t.Context(), []byte("k"), []byte("l"), opt)
		tooLarge := new(TooLargeError)
		if !errors.As(err, &tooLarge) || tooLarge.Estimate < whole.Bytes || tooLarge.Estimate > 2*whole.Bytes {
			t.Errorf("%+v: %v; want a bound of %d bytes, or at most twice as much", opt, err, whole.Bytes)
		}
	}
}

// A selection that the index can decide must read only its result.
func TestSelectionReadsOnlyItsResult(t *testing.T) {
	c := filled(t)
	c.damageLeaf(flipValue)
	for _, by := range []Field{ByKey, ByVersion, ByCreateRevision, ByModRevision} {
		opt := RangeOptions{Order: Order{By: by, Descend: true}, Limit: 3}
		if _, err := c.Range(t.Context(), []byte("k"), []byte("l"), opt); err != nil {
			t.Errorf("by field %d: %v", by, err)
		}
	}
}
