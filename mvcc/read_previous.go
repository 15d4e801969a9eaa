package mvcc

import "github.com/upkeep-kv/upkeep/proto/mvccpb"

// PrevKV returns the pair that key had at rev. It returns nil if the key did not exist then, or if rev cannot be read
// because it is compacted or in the future.
func (s *Store) PrevKV(key []byte, rev int64) *mvccpb.KeyValue {
	if res := s.previous(key, RangeOptions{Rev: rev}); len(res.KVs) > 0 {
		return res.KVs[0]
	}
	return nil
}

// PrevBytes returns the memory that the result of PrevKV takes, without reading the pair.
func (s *Store) PrevBytes(key []byte, rev int64) int64 {
	return s.previous(key, RangeOptions{Rev: rev, SizeOnly: true}).Bytes
}

func (s *Store) previous(key []byte, opt RangeOptions) RangeResult {
	if opt.Rev <= 0 {
		return RangeResult{}
	}
	if err := s.beginRead(); err != nil {
		return RangeResult{}
	}
	defer s.gate.RUnlock()
	res, err := s.get(key, opt)
	if err != nil {
		return RangeResult{}
	}
	return *res
}
