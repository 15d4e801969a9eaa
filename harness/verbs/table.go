package verbs

import (
	"strings"

	"github.com/upkeep-kv/upkeep/internal/helptext"
)

// Verb is one command.
type Verb struct {
	Name string
	// Takes lists the arguments in the order in which they are typed. [Verb.Path] shows which of them are part of the
	// path in an HTTP request, and which are query parameters.
	Takes []Argument
	// Help says in one line what the verb does.
	Help string
	// Virtual is set if the verb needs a virtual clock, disk or network. All other verbs also work on processes.
	Virtual bool
}

// Argument describes one argument of a verb.
type Argument struct {
	Field    Field
	Optional bool
	// Values lists the allowed words. If it is empty, any word is allowed.
	Values []string
}

// Field is the field of Command that an argument sets. Its text is the name of the query parameter.
type Field string

// Fields of Command. Member, Message and What are part of the path of a request.
const (
	Member  Field = "member"  // the number, the name or the role of a member
	What    Field = "what"    // a word, such as "nospace"
	Message Field = "message" // the number of a message in the recording
	To      Field = "to"      // another member
	By      Field = "by"      // a duration, such as 200ms or 2h; days and weeks are allowed, such as 1d
	Until   Field = "until"   // a condition; see Conditions
	Speed   Field = "speed"   // virtual seconds per second
	Rate    Field = "rate"    // bytes per second
	Key     Field = "key"
	Name    Field = "name"
	Client  Field = "client" // the name of a client, or one of its endpoints
	Owner   Field = "owner"  // a key, or the name of a lock or an election; it stands for the client that has its lease
	Prefix  Field = "prefix" // the beginning of keys
	Only    Field = "only"   // a kind of requests
	Count   Field = "count"  // a number of requests
	Share   Field = "share"  // a share of requests, from 0 to 1
	Keep    Field = "keep"   // see Keeps

	Flags    Field = "flags" // flags of a member, separated by spaces
	Revision Field = "revision"
	Bump     Field = "bump" // a number of revisions
)

// Conditions are the values of Until.
var Conditions = []string{"leader", "alarm", "no-alarm", "key-gone", "idle"}

// Values of Keep. They say which leases of a client are renewed on its behalf while virtual time passes.
const (
	KeepStreamed = "streamed" // those that it renews through a stream that is still open
	KeepRenewed  = "renewed"  // those that it has renewed at least once
	KeepGranted  = "granted"  // all
)

// Keeps are the values of Keep.
var Keeps = []string{KeepStreamed, KeepRenewed, KeepGranted}

// Faults between clients and members, for the verb "fail".
const (
	LostAnswer      = "lost-answer"
	Unavailable     = "unavailable"
	TooManyRequests = "too-many-requests"
	Hang            = "hang"
	Late            = "late"
	Compacted       = "compacted"
	Blocked         = "blocked"
)

// Faults lists the faults between clients and members.
var Faults = []string{LostAnswer, Unavailable, TooManyRequests, Hang, Late, Compacted, Blocked}

// kindsOfRequests are the values of Only. The last four name the calls for maintenance.
var kindsOfRequests = []string{"reads", "writes", "compact", "defragment", "alarm", "snapshot"}

// Table lists all verbs, in the order of the documentation.
var Table = []Verb{
	{Name: "status", Help: "Show every member."},
	{Name: "advance", Takes: []Argument{{Field: By, Optional: true}, {Field: Until, Optional: true, Values: Conditions}, {Field: Key, Optional: true}},
		Help: "Let time pass: by a duration, or until a condition holds."},
	{Name: "clock", Takes: []Argument{{Field: Speed}}, Virtual: true,
		Help: "Set the speed of virtual time: 0 freezes it, 1 is real time, 60 makes a minute of every second."},
	{Name: "hold", Virtual: true, Help: "Stop virtual time, even for requests that need it. Commands still let it pass."},
	{Name: "release", Virtual: true, Help: "Let virtual time run again after hold."},
	{Name: "step", Virtual: true, Help: "Let virtual time pass until the next message between members arrives, apart from heartbeats, and hold it there."},
	{Name: "reset", Help: "Delete all data, and start a new cluster on the same ports, without faults."},

	{Name: "timeline", Takes: []Argument{{Field: Name, Optional: true}},
		Help: "List what has happened since the last reset. With UPKEEP_RECORD, also save the recording under the name."},
	{Name: "expect", Takes: []Argument{{Field: Key}}, Help: "Expect that a key keeps its value, or a lock its holder, until check."},
	{Name: "check", Takes: []Argument{{Field: What, Optional: true, Values: []string{"after-cleanup"}}},
		Help: "End all expectations, and fail if one of them was not met."},

	{Name: "start", Takes: []Argument{{Field: Member}}, Help: "Start a member that has ended."},
	{Name: "stop", Takes: []Argument{{Field: Member}}, Help: "Stop a member gracefully."},
	{Name: "restart", Takes: []Argument{{Field: Member}, {Field: Flags, Optional: true}},
		Help: "Stop a member gracefully, and start it again. It keeps further flags until reset."},
	{Name: "kill", Takes: []Argument{{Field: Member}},
		Help: "End a member at once, as in a crash. In virtual time, writes since its last fsync are lost."},
	{Name: "pause", Takes: []Argument{{Field: Member}}, Help: "Suspend a member."},
	{Name: "resume", Takes: []Argument{{Field: Member}}, Help: "Let a paused member continue."},
	{Name: "wipe", Takes: []Argument{{Field: Member}}, Help: "Delete the data of a stopped member."},

	{Name: "client", Takes: []Argument{{Field: Name, Optional: true}, {Field: Keep, Optional: true, Values: Keeps}},
		Help: "Open endpoints for one client, so that commands can tell it from the others."},
	{Name: "crash", Takes: []Argument{{Field: Client, Optional: true}, {Field: Owner, Optional: true}},
		Help: "End the connections of a client and the renewal of its leases."},
	{Name: "isolate", Takes: []Argument{{Field: Client, Optional: true}, {Field: Owner, Optional: true}},
		Help: "Let the connections of a client hang until heal. Its leases are not renewed."},
	{Name: "disconnect", Takes: []Argument{{Field: Client, Optional: true}, {Field: Owner, Optional: true}},
		Help: "End the connections of a client, and refuse new ones until heal. Its leases are not renewed."},
	{Name: "fail", Takes: []Argument{
		{Field: What, Values: Faults}, {Field: By, Optional: true}, {Field: Count, Optional: true}, {Field: Share, Optional: true},
		{Field: Prefix, Optional: true}, {Field: Only, Optional: true, Values: kindsOfRequests},
		{Field: Client, Optional: true}, {Field: Member, Optional: true},
	}, Help: "Cause a fault for the next request of a client, for several, or for a share of them."},

	{Name: "cut", Takes: []Argument{{Field: Member}},
		Help: "Partition a member from its peers. Clients still reach it."},
	{Name: "join", Takes: []Argument{{Field: Member}}, Help: "Heal the partition of one member."},
	{Name: "heal", Help: "End all faults of the network, also those between clients and members."},
	{Name: "slow-link", Takes: []Argument{{Field: Member}, {Field: To}, {Field: By}}, Help: "Delay all messages between two members; 0s ends it."},
	{Name: "narrow-link", Takes: []Argument{{Field: Member}, {Field: Rate}}, Help: "Limit the bytes per second between a member and each of the others; 0 ends it."},
	{Name: "lose-messages", Takes: []Argument{{Field: Member}, {Field: To}}, Virtual: true, Help: "Break the connections between two members. They connect again."},
	{Name: "message-delay", Takes: []Argument{{Field: By}}, Virtual: true,
		Help: "Set how long each Raft message is in flight."},
	{Name: "delay", Takes: []Argument{{Field: Message}, {Field: By}}, Virtual: true,
		Help: "Delay a message that is in flight."},
	{Name: "drop", Takes: []Argument{{Field: Message}}, Virtual: true, Help: "Drop a message that is in flight."},

	{Name: "fill-disk", Takes: []Argument{{Field: Member}}, Virtual: true, Help: "Leave no free space on a member's disk."},
	{Name: "empty-disk", Takes: []Argument{{Field: Member}}, Virtual: true, Help: "Free the space again."},
	{Name: "slow-disk", Takes: []Argument{{Field: Member}, {Field: By}}, Virtual: true,
		Help: "Delay every fsync on a member's disk; 0s ends it."},
	{Name: "damage", Takes: []Argument{{Field: Member}}, Virtual: true,
		Help: "Corrupt a member's database: flip a bit in a value."},
	{Name: "set-clock", Takes: []Argument{{Field: Member}, {Field: By}}, Virtual: true,
		Help: "Set a member's wall clock ahead, or back with a negative duration. Maintenance, backups, certificates, JWTs and logs follow it; leases and elections do not."},

	{Name: "add", Takes: []Argument{{Field: What, Optional: true, Values: []string{"learner"}}}, Help: "Add a member to the cluster and start it; with \"learner\", one without a vote."},
	{Name: "promote", Takes: []Argument{{Field: Member}}, Help: "Make a learner a voter."},
	{Name: "remove", Takes: []Argument{{Field: Member}}, Help: "Remove a member from the cluster."},
	{Name: "lead", Takes: []Argument{{Field: Member}}, Help: "Transfer leadership to a member."},

	{Name: "alarm", Takes: []Argument{{Field: What, Values: []string{"nospace", "corrupt"}}, {Field: Member, Optional: true}},
		Help: "Raise an alarm, as a full or corrupt member would."},
	{Name: "disarm", Help: "Disarm all alarms."},
	{Name: "compact", Takes: []Argument{{Field: Revision, Optional: true}}, Help: "Compact the history up to a revision, or up to the current one."},
	{Name: "defrag", Takes: []Argument{{Field: Member, Optional: true}, {Field: By, Optional: true}},
		Help: "Defragment one member, or all of them. With a duration, return at once and leave them blocked for that long, as in etcd."},
	{Name: "snapshot", Takes: []Argument{{Field: Name, Optional: true}},
		Help: "Save a snapshot for restore. A temporary cluster deletes it at a reset, and at its end."},
	{Name: "restore", Takes: []Argument{{Field: Name, Optional: true}, {Field: Bump, Optional: true}},
		Help: "End all members, and start them from a snapshot or a file. " +
			"The revision goes back, unless bump raises it and compacts the history."},
}

// HelpText lists the verbs for which supported returns true, for a terminal of 80 columns.
func HelpText(supported func(Verb) bool) string {
	var b strings.Builder
	for _, v := range Table {
		if supported(v) {
			b.WriteString(helptext.Item(v.Usage(), v.Help))
		}
	}
	return b.String()
}

// find returns the verb with the given name, or nil if there is none.
func find(name string) *Verb {
	for i := range Table {
		if Table[i].Name == name {
			return &Table[i]
		}
	}
	return nil
}
