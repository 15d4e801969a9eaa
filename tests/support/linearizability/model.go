package linearizability

import (
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// step is the effect of one operation on one key. It is the input of the model.
type step struct {
	key    string
	kind   Kind
	write  *Write // the write, if the operation puts the key
	expect int64  // the mod revision that a swap or a comparison requires
	op     *Op    // nil for an expired lease
}

// answer is the output of the model.
type answer struct {
	rev     int64
	changed bool
	read    bool // kv was read; its mod revision is 0 if the key did not exist
	kv      KV
}

// keyState is the state of one key. The model copies it by value.
type keyState struct {
	kv   KV    // zero if the key does not exist
	seen int64 // highest revision of any operation on this key so far
}

// stepKey reports whether an operation on a key may return this answer in this state, and returns the next state.
func stepKey(state, input, output any) (bool, any) {
	s, in, out := state.(keyState), input.(step), output.(answer)
	if out.rev < s.seen || (out.changed && out.rev == s.seen) {
		return false, s
	}
	if in.kind == Swap && in.op.Key == in.key && (s.kv.Mod == in.expect) != out.changed {
		return false, s
	}
	if in.kind == Compare && (s.kv.Mod == in.expect) != in.op.Succeeded {
		return false, s
	}
	if out.read && out.kv != s.kv {
		return false, s
	}
	next := keyState{kv: s.kv, seen: out.rev}
	switch {
	case in.kind == restoreKind:
		next.kv = out.kv
	case !out.changed:
		if in.kind == Delete && s.kv.Mod != 0 {
			return false, s
		}
	case in.kind == Delete:
		if s.kv.Mod == 0 {
			return false, s
		}
		next.kv = KV{}
	default:
		next.kv = KV{Key: in.key, Value: in.write.Value, Create: out.rev, Mod: out.rev, Version: 1, Lease: in.write.Lease}
		if s.kv.Mod != 0 {
			next.kv.Create, next.kv.Version = s.kv.Create, s.kv.Version+1
		}
	}
	return true, next
}

func model() porcupine.Model {
	return porcupine.Model{
		Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
			byKey := map[string][]porcupine.Operation{}
			var keys []string
			for _, op := range history {
				key := op.Input.(step).key
				if byKey[key] == nil {
					keys = append(keys, key)
				}
				byKey[key] = append(byKey[key], op)
			}
			slices.Sort(keys)
			var out [][]porcupine.Operation
			for _, key := range keys {
				out = append(out, byKey[key])
			}
			return out
		},
		Init:              func() any { return keyState{} },
		Step:              stepKey,
		DescribeOperation: func(input, output any) string { return describeStep(input.(step), output.(answer)) },
		DescribeState: func(state any) string {
			s := state.(keyState)
			return fmt.Sprintf("%s=%q mod %d version %d, revision %d", s.kv.Key, s.kv.Value, s.kv.Mod, s.kv.Version, s.seen)
		},
	}
}

func describeStep(in step, out answer) string {
	s := fmt.Sprintf("%s %s", in.kind, in.key)
	if in.op == nil && in.kind == Delete {
		s = "expired lease of " + in.key
	}
	if in.kind == Swap || in.kind == Compare {
		s += fmt.Sprintf(" if mod is %d", in.expect)
	}
	switch {
	case in.kind == Compare:
		s += fmt.Sprint(" -> ", in.op.Succeeded)
	case out.changed && in.write != nil:
		s += " := " + in.write.Value
	case out.read && out.kv.Mod == 0:
		s += " -> nothing"
	case out.read:
		s += fmt.Sprintf(" -> %s mod %d", out.kv.Value, out.kv.Mod)
	case in.kind == Delete && !out.changed:
		s += " -> nothing to delete"
	}
	return s + fmt.Sprintf(" @%d", out.rev)
}

// checkKeysFor limits the time of porcupine's search. The search normally takes milliseconds, because the revisions
// leave few orders to try.
const checkKeysFor = time.Minute

// checkKeys lets porcupine search for a valid order of the operations on each key.
func (c *checker) checkKeys() {
	c.report.model = model()
	result, info := porcupine.CheckOperationsVerbose(c.report.model, c.keyOperations(), checkKeysFor)
	c.report.info = info
	switch result {
	case porcupine.Illegal:
		c.violate("not linearizable", "porcupine found no valid order of the operations; see the picture")
	case porcupine.Unknown:
		c.violate("undecided", "porcupine did not finish its search within %v", checkKeysFor)
	}
}

// keyOperations splits the history into operations on single keys.
func (c *checker) keyOperations() []porcupine.Operation {
	var out []porcupine.Operation
	add := func(client int, call, ret int64, in step, a answer) {
		out = append(out, porcupine.Operation{ClientId: client, Call: call, Return: ret, Input: in, Output: a})
	}
	for _, op := range c.history.Ops {
		if op.Outcome != Done || c.log.unknown(op.Rev) {
			continue
		}
		switch op.Kind {
		case Get:
			for _, key := range c.keysOf(op) {
				add(op.Client, op.Call, op.Return, step{key: key, kind: Get, op: op}, readAnswer(op, key))
			}
		case Compare:
			in := step{key: op.Key, kind: Compare, expect: op.Expect, op: op}
			add(op.Client, op.Call, op.Return, in, answer{rev: op.Rev})
		case Delete:
			add(op.Client, op.Call, op.Return, step{key: op.Key, kind: Delete, op: op}, answer{rev: op.Rev, changed: op.Deleted > 0})
		case Put:
			c.addWrites(op, op.Rev, op.Return, add)
		case Swap:
			if op.Succeeded {
				c.addWrites(op, op.Rev, op.Return, add)
			} else {
				in := step{key: op.Key, kind: Swap, expect: op.Expect, op: op}
				add(op.Client, op.Call, op.Return, in, readAnswer(op, op.Key))
			}
		}
	}
	nobody := 0 // the row in the picture for changes that no client made
	for _, op := range c.history.Ops {
		nobody = max(nobody, op.Client+1)
	}
	for _, rev := range c.log.revisions {
		switch tx := c.log.at(rev); {
		case tx.op != nil && tx.op.Outcome == Unknown:
			// The write has no answer, but must have taken effect before a watcher first saw it.
			c.addWrites(tx.op, rev, tx.seen, add)
		case tx.op == nil:
			for _, ev := range tx.events {
				if ev.Delete {
					add(nobody, 0, tx.seen, step{key: ev.KV.Key, kind: Delete}, answer{rev: rev, changed: true})
				}
			}
		}
	}
	out = append(out, c.restoreOperations(nobody)...)
	// The model needs the request of each write, which is unknown for the keys of the lock.
	return slices.DeleteFunc(out, func(op porcupine.Operation) bool { return isLockKey(op.Input.(step).key) })
}

func (c *checker) addWrites(op *Op, rev, ret int64, add func(int, int64, int64, step, answer)) {
	for i := range op.Writes {
		in := step{key: op.Writes[i].Key, kind: op.Kind, write: &op.Writes[i], expect: op.Expect, op: op}
		add(op.Client, op.Call, ret, in, answer{rev: rev, changed: true})
	}
}

// keysOf returns the keys that a read covers. For a read of all keys, these are the keys that were ever written.
func (c *checker) keysOf(op *Op) []string {
	if op.Key != "" {
		return []string{op.Key}
	}
	var keys []string
	for key := range c.log.versions {
		keys = append(keys, key)
	}
	return keys
}

func readAnswer(op *Op, key string) answer {
	a := answer{rev: op.Rev, read: true}
	for _, kv := range op.KVs {
		if kv.Key == key {
			a.kv = kv
		}
	}
	return a
}
