// Package shape checks the depth of an encoded message and the number of its elements, before the message is decoded.
//
// A limit on the size of a message is not enough. Four bytes add a nested transaction, for which a decoder needs more than a kilobyte of
// stack. Two bytes add an empty element to a list, which takes more than a hundred bytes when it is decoded.
package shape

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Errors for a message that exceeds a limit. ErrDepth has the text of the standard JSON decoder, which clients know from etcd.
var (
	ErrDepth    = errors.New("exceeded max depth")
	ErrElements = errors.New("the lists of the message have too many elements")
)

// MaxDepth is the depth up to which the standard decoder of protobuf accepts messages. etcd uses this decoder.
const MaxDepth = protowire.DefaultRecursionLimit

// Limits are the limits for one message.
type Limits struct {
	// Depth is the maximum number of messages that contain each other, including the outermost one.
	Depth int
	// Elements is the maximum number of messages and strings in all lists together.
	Elements int
}

// ForRequests returns the limits for the requests of clients, given the maximum length of a list in a transaction. Each level of a
// transaction counts against this length, and consists of two messages. Elements is enough for any transaction with two levels.
//
// The limits have minimums, so that a request that is only slightly too long is decoded, and gets the same error as from etcd.
func ForRequests(maxTxnOps int) Limits {
	ops := max(maxTxnOps, 128)
	side := min(ops, 1<<14) // the square must fit into 32 bits
	// A command in the log contains the request, and must not exceed MaxDepth either.
	return Limits{Depth: 4 * min(ops, MaxDepth/5), Elements: 4 * side * side}
}

// Check returns ErrDepth or ErrElements if the encoded message exceeds a limit, and another error if it finds the message malformed. The
// caller must not decode such a message either, because a more lenient decoder could find a depth that Check has not seen.
func (l Limits) Check(data []byte, message protoreflect.ProtoMessage) error {
	if len(data) < 2*min(l.Depth, l.Elements) { // each message and each element takes at least two bytes
		return nil
	}
	return l.spend(data, message.ProtoReflect().Descriptor(), 1)
}

// spend subtracts the elements of a message at the given depth from l.
func (l *Limits) spend(data []byte, message protoreflect.MessageDescriptor, depth int) error {
	if depth > l.Depth {
		return ErrDepth
	}
	fields := message.Fields()
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		if kind != protowire.BytesType {
			if n = protowire.ConsumeFieldValue(number, kind, data); n < 0 {
				return protowire.ParseError(n)
			}
			data = data[n:]
			continue
		}
		value, n := protowire.ConsumeBytes(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		field := fields.ByNumber(number)
		if field == nil {
			continue
		}
		if field.Cardinality() == protoreflect.Repeated {
			if l.Elements--; l.Elements < 0 {
				return ErrElements
			}
		}
		if inner := field.Message(); inner != nil {
			if err := l.spend(value, inner, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}
