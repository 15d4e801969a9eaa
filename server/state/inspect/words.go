package inspect

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/upkeep-kv/upkeep/backend"
	"github.com/upkeep-kv/upkeep/backend/schema"
	"github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/inspectpb"
)

// metaElements describes the fields of a meta page.
func metaElements(m *backend.PageMetaData) []*inspectpb.Element {
	return []*inspectpb.Element{
		{Text: fmt.Sprintf("written by transaction %d; the meta page with the later transaction is valid", m.Transaction)},
		{Text: fmt.Sprintf("the list of buckets is on page %d", m.Root), Child: int64(m.Root)},
		{Text: fmt.Sprintf("the file has %d pages", m.Pages)},
	}
}

// elementText describes an element of a page by its key. For long keys and values, e contains only the beginning.
func elementText(p *backend.Page, e *backend.PageElement) string {
	text := keyText(p, e)
	if p.Kind == backend.PageBranch {
		return "from " + text
	}
	return text
}

func keyText(p *backend.Page, e *backend.PageElement) string {
	leaf := p.Kind == backend.PageLeaf
	switch p.Bucket {
	case "":
		text := "bucket " + nameText(e.Key, e.KeyBytes)
		if !leaf || len(e.Value) < 8 {
			return text
		}
		if root := binary.LittleEndian.Uint64(e.Value); root > 0 {
			return fmt.Sprintf("%s, with its root on page %d", text, root)
		}
		return text + ", stored on this page"
	case schema.Key.Name():
		return changeText(e, leaf)
	case schema.Lease.Name():
		if id, ok := schema.ParseUint64(e.Key); ok {
			return fmt.Sprintf("lease %x", id)
		}
	case schema.Members.Name(), schema.MembersRemoved.Name():
		return "member " + nameText(e.Key, e.KeyBytes)
	case schema.AuthUsers.Name():
		return "user " + nameText(e.Key, e.KeyBytes)
	case schema.AuthRoles.Name():
		return "role " + nameText(e.Key, e.KeyBytes)
	case schema.Alarm.Name():
		alarm := &etcdserverpb.AlarmMember{}
		if alarm.UnmarshalVT(e.Key) == nil {
			return fmt.Sprintf("alarm %v of member %x", alarm.Alarm, alarm.MemberID)
		}
	case schema.Upkeep.Name():
		if text := numberedText(e.Key); text != "" {
			return text
		}
	}
	text := nameText(e.Key, e.KeyBytes)
	if value := numberText(e); leaf && value != "" {
		text += " = " + value
	}
	return text
}

// changeText describes an element of the bucket `key`. The client's key is at the beginning of the element's value.
func changeText(e *backend.PageElement, leaf bool) string {
	main, sub, deletion, ok := schema.ParseRevision(e.Key)
	if !ok {
		return nameText(e.Key, e.KeyBytes)
	}
	text := fmt.Sprintf("revision %d", main)
	if sub > 0 {
		text += fmt.Sprintf("/%d", sub)
	}
	if !leaf {
		return text
	}
	const keyTag = 0x0a // field 1 of mvccpb.KeyValue
	if len(e.Value) == 0 || e.Value[0] != keyTag {
		return text + ": no change; a restore has increased the revision"
	}
	size, n := binary.Uvarint(e.Value[1:])
	if n <= 0 {
		return text
	}
	key := e.Value[1+n:]
	verb := "put"
	if deletion {
		verb = "delete"
	}
	return fmt.Sprintf("%s: %s %s", text, verb, nameText(key[:min(uint64(len(key)), size)], int64(size)))
}

// numberedText describes keys that end in a number or a hash. It returns "" for other keys.
func numberedText(key []byte) string {
	if hash, ok := strings.CutPrefix(string(key), schema.UpkeepTokens); ok {
		return fmt.Sprintf("authentication token with hash %x…", hash[:min(len(hash), 4)])
	}
	if rest, ok := strings.CutPrefix(string(key), schema.UpkeepTimeline); ok {
		if nanos, ok := schema.ParseUint64([]byte(rest)); ok {
			return "the revision that was current at " + time.Unix(0, int64(nanos)).UTC().Format(time.DateTime+" MST")
		}
	}
	if rest, ok := strings.CutPrefix(string(key), schema.UpkeepTimes); ok {
		if first, ok := schema.ParseUint64([]byte(rest)); ok {
			return fmt.Sprintf("the times of the revisions from %d on", first)
		}
	}
	if rest, ok := strings.CutPrefix(string(key), schema.UpkeepMaintenanceEvents); ok {
		if n, ok := schema.ParseUint64([]byte(rest)); ok {
			return fmt.Sprintf("maintenance event %d", n)
		}
	}
	return ""
}

// numberText returns a value that is a number, a revision or a short text. It returns "" for other values.
func numberText(e *backend.PageElement) string {
	if n, ok := schema.ParseUint64(e.Value); ok {
		return strconv.FormatUint(n, 10)
	}
	if main, _, _, ok := schema.ParseRevision(e.Value); ok {
		return fmt.Sprintf("revision %d", main)
	}
	if int64(len(e.Value)) == e.ValueBytes && len(e.Value) > 0 && plain(string(e.Value)) {
		return string(e.Value)
	}
	return ""
}

// mostShown is the maximum number of bytes that nameText shows.
const mostShown = 100

func nameText(name []byte, size int64) string { return Text(name, size, mostShown) }
