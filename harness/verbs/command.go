package verbs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/upkeep-kv/upkeep/server/config"
)

// Command is a verb with its arguments. Arguments that were not given are zero.
type Command struct {
	Verb       string
	Member, To int // counted from 1, or Leader or Follower
	Message    int // number of a message in the recording
	What       string
	By         time.Duration
	Until, Key string
	Speed      float64
	Rate       int64

	Name, Client, Owner, Keep string
	Prefix, Only, Flags       string
	Count                     int
	Share                     float64
	Revision, Bump            int64

	// FromProgram is set for a command that arrived over HTTP. Unlike a user, a program does not read the message in the answer.
	FromProgram bool
	// Typed is set for a command from the prompt or the console. Their user sees when a process serves clients, so "start" and "restart" do not
	// wait for that.
	Typed bool
	// Dir is the working directory of the user. Only if it is set does "restore" accept the name of a file, and
	// "restart" flags, which can name files.
	Dir string
}

// Cluster executes commands. Its methods may be called by any goroutine.
type Cluster interface {
	// Do executes a command and blocks until it has taken effect. It returns a sentence that tells the user what has happened. An error
	// that the caller has caused is an *Error; all others are internal errors.
	Do(ctx context.Context, c Command) (said string, err error)
	// Status describes the cluster for programs.
	Status(ctx context.Context) (Status, error)
	// Supports reports whether the cluster knows a verb.
	Supports(v Verb) bool
}

// Error is an error that the caller has caused, such as an invalid argument.
type Error struct {
	Code    int // HTTP status code
	Message string
}

func (e *Error) Error() string { return e.Message }

// Conflict returns the error for a command that is not possible in the current state of the cluster.
func Conflict(format string, args ...any) error {
	return &Error{http.StatusConflict, fmt.Sprintf(format, args...)}
}

// Impossible returns the error for a command that this kind of cluster cannot execute. The packages for tests then skip the test.
func Impossible(format string, args ...any) error {
	return &Error{http.StatusNotImplemented, fmt.Sprintf(format, args...)}
}

func bad(format string, args ...any) error {
	return &Error{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

// ParseLine parses a typed command. A line that begins with the number or the name of a member starts that member.
func ParseLine(line string) (Command, error) { return parseOne(strings.Fields(line)) }

func parseOne(words []string) (Command, error) {
	if len(words) == 0 {
		return Command{}, bad("there is no command; type help for a list")
	}
	if _, err := memberNumber(words[0]); err == nil {
		words = append([]string{"start"}, words...)
	}
	v := find(strings.ToLower(words[0]))
	if v == nil {
		return Command{}, unknown(words[0])
	}
	arguments, flags := v.cutFlags(words[1:])
	values, takes := map[Field]string{}, v.Takes
	for _, word := range slices.Concat(arguments, flags) {
		name, value, named := strings.Cut(word, "=")
		if named && slices.ContainsFunc(v.Takes, func(a Argument) bool { return a.Field == Field(name) }) {
			values[Field(name)] = value
			continue
		}
		if len(takes) == 0 {
			return Command{}, bad("%s takes no argument %q; usage: %s", v.Name, word, v.Usage())
		}
		// If the word is a value of a later argument, skip the optional argument before it. For example, "advance leader" sets the
		// condition and not the duration.
		at := slices.IndexFunc(takes, func(a Argument) bool { return slices.Contains(a.Values, word) })
		if at < 0 || !takes[0].Optional {
			at = 0
		}
		values[takes[at].Field] = word
		takes = takes[at+1:]
	}
	return v.command(values)
}

// ParseLines is like ParseLine, but accepts several members: "kill 2 3" stands for "kill 2" and "kill 3".
func ParseLines(line string) ([]Command, error) { return ParseWords(strings.Fields(line)) }

// ParseWords is like ParseLines, for a line that a shell has split. Its words may contain spaces.
func ParseWords(words []string) ([]Command, error) {
	if len(words) > 0 {
		if _, err := memberNumber(words[0]); err == nil {
			words = append([]string{"start"}, words...)
		}
		if v := find(strings.ToLower(words[0])); v != nil && v.TakesMembers() {
			if members, flags := v.cutFlags(words[1:]); len(members) > 1 {
				return v.forEach(members, flags)
			}
		}
	}
	command, err := parseOne(words)
	if err != nil {
		return nil, err
	}
	return []Command{command}, nil
}

// forEach returns one command for each distinct member.
func (v *Verb) forEach(members, flags []string) (all []Command, _ error) {
	for _, member := range members {
		command, err := parseOne(append([]string{v.Name, member}, flags...))
		if err != nil {
			return nil, err
		}
		if !slices.Contains(all, command) {
			all = append(all, command)
		}
	}
	return all, nil
}

// TakesMembers reports whether several members may be typed after the verb.
func (v *Verb) TakesMembers() bool {
	return len(v.Takes) > 0 && v.Takes[0].Field == Member && (len(v.Takes) == 1 || v.Takes[1].Field == Flags)
}

// cutFlags splits typed arguments at the first flag for a member, if the verb takes any. It joins the flags into one
// named argument.
func (v *Verb) cutFlags(words []string) (others, flags []string) {
	const name = string(Flags) + "="
	at := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(strings.TrimPrefix(w, name), "-") })
	if at < 0 || !slices.ContainsFunc(v.Takes, func(a Argument) bool { return a.Field == Flags }) {
		return words, nil
	}
	return words[:at], []string{name + strings.TrimPrefix(strings.Join(words[at:], " "), name)}
}

// ParseRequest parses the path and the query of an HTTP request, such as /slow-disk/2?by=200ms.
func ParseRequest(path string, query url.Values) (Command, error) {
	words := strings.Split(strings.Trim(path, "/"), "/")
	v := find(words[0])
	if v == nil {
		err := unknown(words[0])
		err.Code = http.StatusNotFound
		return Command{}, err
	}
	values := map[Field]string{}
	for i, word := range words[1:] {
		if i >= len(v.Takes) {
			return Command{}, bad("%s takes no argument %q; usage: POST %s", v.Name, word, v.Path())
		}
		values[v.Takes[i].Field] = word
	}
	for name, all := range query {
		if !slices.ContainsFunc(v.Takes, func(a Argument) bool { return a.Field == Field(name) }) {
			return Command{}, bad("%s has no parameter %q; usage: POST %s", v.Name, name, v.Path())
		}
		values[Field(name)] = all[0]
	}
	return v.command(values)
}

// Unknown returns the error for a word that is not a command.
func Unknown(word string) error { return unknown(word) }

// clientCommands are commands of upkeepctl that a newcomer may expect here.
var clientCommands = []string{
	"put", "get", "del", "txn", "watch", "lease", "lock", "elect", "compaction", "endpoint", "member", "user", "role",
	"auth", "maintenance", "inspect",
}

func unknown(word string) *Error {
	switch plain := strings.ToLower(word); {
	case slices.Contains(clientCommands, plain):
		advice := " is a command of the client; run `upkeepctl " + plain + "` in another terminal"
		return &Error{http.StatusBadRequest, plain + advice}
	case plain == "upkeepctl" || plain == "etcdctl" || plain == "etcdutl":
		return &Error{http.StatusBadRequest, plain + " is a program of its own; run it in another terminal"}
	}
	var names []string
	for _, v := range Table {
		names = append(names, v.Name)
	}
	message := fmt.Sprintf("there is no command %q", word)
	if near := config.Nearest(word, names); near != "" {
		message += fmt.Sprintf("; did you mean %s?", near)
	}
	return &Error{http.StatusBadRequest, message}
}

// clientName has no limit of the length, because compiling a repetition of all letters would slow down the start of both programs.
var clientName = regexp.MustCompile(`^[\pL\pN._-]*$`)

const longestClientName = 40

// command returns the verb as a command with the given arguments.
func (v *Verb) command(values map[Field]string) (Command, error) {
	c := Command{Verb: v.Name}
	for _, a := range v.Takes {
		text := values[a.Field]
		if text == "" {
			if !a.Optional {
				return c, bad("%s needs an argument; usage: %s", v.Name, v.Usage())
			}
			continue
		}
		if len(a.Values) > 0 && !slices.Contains(a.Values, text) {
			return c, bad("%s: %s must be one of %s, not %q", v.Name, a.Field, strings.Join(a.Values, ", "), text)
		}
		if err := c.set(a.Field, text); err != nil {
			return c, bad("%s: %s=%q: %v", v.Name, a.Field, text, err)
		}
	}
	if v.Name == "advance" && c.By < 0 {
		return c, bad("advance: time cannot go back; set-clock changes the wall clock of one member")
	}
	if c.By < 0 && v.Name != "set-clock" {
		return c, bad("%s: by=%v must not be negative", v.Name, c.By)
	}
	if v.Name == "advance" && (c.By == 0) == (c.Until == "") {
		return c, bad("advance needs either a duration or a condition, such as by=2h or until=leader")
	}
	if (v.Name == "crash" || v.Name == "isolate" || v.Name == "disconnect") && (c.Client == "") == (c.Owner == "") {
		return c, bad("%s needs either a client or the key that it owns, such as client=a or owner=locks/a", v.Name)
	}
	if c.Flags != "" && !strings.HasPrefix(strings.TrimSpace(c.Flags), "-") {
		return c, bad("%s: %q is not a flag, such as --quota-backend-bytes=8388608", v.Name, c.Flags)
	}
	if c.What == Blocked && (c.By == 0 || c.Only != "defragment") {
		return c, bad("fail: blocked needs only=defragment and a duration, such as by=30s; " +
			"to block a member at once, use defrag")
	}
	if v.Name == "fail" && c.What != Blocked && (c.What == Late) != (c.By > 0) {
		return c, bad("fail: late needs a duration, such as by=2s, and the other faults take none")
	}
	if c.What == LostAnswer && c.Only == "reads" || c.What == Compacted && c.Only != "" && c.Only != "reads" {
		return c, bad("fail: %s never applies to %s", c.What, c.Only)
	}
	if c.Prefix != "" && c.Only != "" && c.Only != "reads" && c.Only != "writes" {
		return c, bad("fail: calls of %s have no keys, so remove prefix", c.Only)
	}
	if v.Name == "client" && (!clientName.MatchString(c.Name) || utf8.RuneCountInString(c.Name) > longestClientName) {
		return c, bad("client: the name %q must have at most 40 letters, digits, dots, dashes and underscores", c.Name)
	}
	if c.Until == "key-gone" && c.Key == "" {
		return c, bad("until=key-gone needs the key, such as key=locks/a")
	}
	return c, nil
}

// texts returns the fields that contain text.
func (c *Command) texts() map[Field]*string {
	return map[Field]*string{
		What: &c.What, Until: &c.Until, Key: &c.Key, Name: &c.Name, Client: &c.Client, Owner: &c.Owner, Keep: &c.Keep,
		Prefix: &c.Prefix, Only: &c.Only, Flags: &c.Flags,
	}
}

// String returns the command as it is typed.
func (c Command) String() string {
	v := find(c.Verb)
	if v == nil {
		return c.Verb
	}
	words, named := []string{c.Verb}, false
	for i, a := range v.Takes {
		text, isZero := c.get(a.Field)
		switch named = named || a.Optional && i > 0; {
		case isZero && a.Optional:
		case named:
			words = append(words, string(a.Field)+"="+text)
		default:
			words = append(words, text)
		}
	}
	return strings.Join(words, " ")
}

// get returns an argument as it is typed.
func (c *Command) get(field Field) (text string, isZero bool) {
	if text := c.texts()[field]; text != nil {
		if quoted := strconv.Quote(*text); quoted != `"`+*text+`"` || strings.Contains(*text, " ") {
			return quoted, false
		}
		return *text, *text == ""
	}
	value := map[Field]any{
		Member: c.Member, To: c.To, Message: c.Message, By: c.By, Speed: c.Speed, Rate: c.Rate, Count: c.Count, Share: c.Share,
		Revision: c.Revision, Bump: c.Bump,
	}[field]
	if number, ok := value.(int); ok && number < 0 && field != Message {
		return roleNames[number], false
	}
	text = fmt.Sprint(value)
	return text, text == "0" || text == "0s"
}

func (c *Command) set(field Field, text string) (err error) {
	if to := c.texts()[field]; to != nil {
		*to = text
	}
	switch field {
	case Member:
		c.Member, err = member(text)
	case To:
		c.To, err = member(text)
	case Message:
		if c.Message, err = strconv.Atoi(text); err != nil {
			err = errors.New("messages have numbers")
		}
	case By:
		if c.By, err = config.ParseSpan(text); err != nil {
			err = errors.New("a duration has a unit, such as 200ms, 10s, 2h or 1d")
		}
	case Speed:
		if c.Speed, err = strconv.ParseFloat(text, 64); err == nil && !(c.Speed >= 0 && c.Speed <= 1e6) {
			err = errors.New("the speed must be 0 to 1000000")
		}
	case Count:
		if c.Count, err = strconv.Atoi(text); err != nil || c.Count < 1 {
			err = errors.New("the count must be a whole number, at least 1")
		}
	case Share:
		if c.Share, err = strconv.ParseFloat(text, 64); err != nil || !(c.Share > 0 && c.Share <= 1) {
			err = errors.New("the share must be above 0 and at most 1, such as 0.2")
		}
	case Revision:
		c.Revision, err = revisions(text, 1)
	case Bump:
		c.Bump, err = revisions(text, 0)
	case Rate:
		if c.Rate, err = config.ParseSize(text); err == nil && c.Rate < 0 {
			err = errors.New("the rate must not be negative")
		}
	}
	return err
}

// revisions parses a revision, or a number of revisions. The limit leaves room for many restores with a bump.
func revisions(text string, least int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > 1e15 {
		return 0, fmt.Errorf("it must be a whole number from %d to 1000000000000000", least)
	}
	return n, nil
}

// member parses the number, the name or the role of a member: 2, m2 or leader.
func member(text string) (int, error) {
	for role, name := range roleNames {
		if strings.EqualFold(text, name) {
			return role, nil
		}
	}
	return memberNumber(text)
}

func memberNumber(text string) (int, error) {
	n, err := strconv.Atoi(strings.TrimPrefix(strings.ToLower(text), "m"))
	if err != nil || n < 1 {
		return 0, errors.New("members are numbered from 1; write 2, m2, leader or follower")
	}
	return n, nil
}

// Usage returns how to type the verb, such as "slow-disk MEMBER BY".
func (v *Verb) Usage() string {
	out := v.Name
	for _, a := range v.Takes {
		text := cmp.Or(strings.Join(a.Values, "|"), strings.ToUpper(string(a.Field)))
		if a.Optional {
			text = "[" + text + "]"
		}
		out += " " + text
	}
	return out
}

// Path returns the path and the query of a request for the verb, such as "/slow-disk/MEMBER?by=BY".
func (v *Verb) Path() string {
	path, query := "/"+v.Name, ""
	for _, a := range v.Takes {
		text := cmp.Or(strings.Join(a.Values, "|"), strings.ToUpper(string(a.Field)))
		if a.Field == Member && query == "" && !a.Optional || a.Field == Message || a.Field == What {
			path += "/" + text
			continue
		}
		query += cmp.Or(map[bool]string{true: "?"}[query == ""], "&") + string(a.Field) + "=" + text
	}
	return path + query
}
