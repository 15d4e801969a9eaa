package mvcc

import (
	"context"
)

// Encoded is like Range, but calls add with each pair in encoded form, in ascending order of the keys. The database
// stores pairs in the encoding that clients receive, so they can be sent without decoding. A pair is valid only during
// the call of add.
//
// The result has no KVs, and its Bytes are the total length of the encoded pairs. Encoded reads only ranges, not single
// keys, and opt must have no Order and no Filter.
//
// BenchmarkPage shows the gain over decoding and encoding again.
func (s *Store) Encoded(ctx context.Context, key, end []byte, opt RangeOptions, add func(pair []byte)) (*RangeResult, error) {
	if err := s.beginRead(); err != nil {
		return nil, err
	}
	defer s.gate.RUnlock()
	rev, current, err := s.pin(opt)
	if err != nil {
		return nil, err
	}
	defer s.pins.unpin(rev)
	res := &RangeResult{Rev: current}
	err = s.walk(ctx, res, key, end, rev, opt, 0, func(buf *buffer) error { return s.encode(res, buf, opt, add) })
	if err != nil {
		return nil, err
	}
	return res, nil
}

// encode calls add with each pair in buf, unless the pairs exceed opt.MaxBytes.
func (s *Store) encode(res *RangeResult, buf *buffer, opt RangeOptions, add func(pair []byte)) error {
	if opt.KeysOnly {
		return s.encodeKeys(res, buf, opt, add)
	}
	buf.order = buf.order[:0]
	for i := range buf.found {
		buf.order = append(buf.order, int32(i))
	}
	view := s.view()
	defer view.Close()
	if err := buf.fetch(&view); err != nil {
		return err
	}
	for _, raw := range buf.raw {
		res.Bytes += int64(len(raw))
	}
	if opt.exceeds(res.Bytes) {
		return nil
	}
	for _, raw := range buf.raw {
		add(raw)
	}
	return nil
}

// encodeKeys is like encode, but leaves out the values. The stored pairs contain their values, so it has to encode each
// pair again. It stops when the pairs exceed opt.MaxBytes.
func (s *Store) encodeKeys(res *RangeResult, buf *buffer, opt RangeOptions, add func(pair []byte)) error {
	decoded := &RangeResult{}
	kvs, err := s.load(decoded, buf, RangeOptions{KeysOnly: true})
	if err != nil {
		return err
	}
	var scratch []byte
	for _, kv := range kvs {
		size := kv.SizeVT()
		if res.Bytes += int64(size); opt.exceeds(res.Bytes) {
			return nil
		}
		if cap(scratch) < size {
			scratch = make([]byte, 2*size)
		}
		add(marshal(kv, scratch[:size]))
	}
	return nil
}
