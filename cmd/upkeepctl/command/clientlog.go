package command

import (
	"context"
	"os"
	"strconv"
	"strings"
	"sync"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/term"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/upkeep-kv/upkeep/internal/lazyregexp"
	"github.com/upkeep-kv/upkeep/internal/phrases"
)

// clientLogger returns a logger for the client library. The library logs the error of each failed call. The command
// prints this error as well, so the logger drops it.
//
// If a connection is impossible, the library returns only that the deadline was exceeded. The logger records the real
// reason, so that the command can print it.
func (c *connector) clientLogger(endpoints []string) *zap.Logger {
	file, isFile := c.rawErr.(*os.File)
	terminal := isFile && term.IsTerminal(int(file.Fd()))
	return c.logger().Named("etcd-client").WithOptions(zap.WrapCore(func(core zapcore.Core) zapcore.Core {
		return errorFilter{Core: core, endpoints: endpoints, reasons: c.reasons, terminal: terminal}
	}))
}

// unreachable records why endpoints cannot be reached, as logged by the client library.
type unreachable struct {
	mu struct {
		sync.Mutex
		byEndpoint map[string]string
		last       string
	}
}

// wantsCertificate takes precedence over all other reasons. Without a required certificate, the connection fails with
// various errors, and some of them do not name this cause.
const wantsCertificate = "the server requires a client certificate; set --cert and --key"

func (u *unreachable) note(endpoints []string, reason string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.mu.byEndpoint == nil {
		u.mu.byEndpoint = map[string]string{}
	}
	for _, endpoint := range endpoints {
		if u.mu.byEndpoint[endpoint] != wantsCertificate {
			u.mu.byEndpoint[endpoint] = reason
		}
	}
	if u.mu.last != wantsCertificate {
		u.mu.last = reason
	}
}

// of returns the reason for the first endpoint that has one, or "" if none has.
func (u *unreachable) of(endpoints []string) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, endpoint := range endpoints {
		if reason := u.mu.byEndpoint[endpoint]; reason != "" {
			return reason
		}
	}
	return ""
}

// explain completes an error text that says only that the deadline was exceeded or the call was refused: it adds the
// reason why the endpoint cannot be used. If endpoint is empty, it adds the latest reason for any endpoint.
func (u *unreachable) explain(text, endpoint string) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	reason := u.mu.last
	if endpoint != "" {
		reason = u.mu.byEndpoint[endpoint]
	}
	// Some errors end with a parenthesis: "failed to grant lease (context deadline exceeded)".
	body, inside := strings.CutSuffix(text, ")")
	vague := strings.HasSuffix(body, context.DeadlineExceeded.Error()) || strings.HasSuffix(body, phrases.NotExecuted)
	if reason == "" || !vague {
		return text
	}
	if inside {
		reason += ")"
	}
	return body + ": " + reason
}

// errorFilter drops log entries for errors that the command prints.
type errorFilter struct {
	zapcore.Core
	endpoints []string
	reasons   *unreachable
	terminal  bool // a user reads the log, and needs no entry for each failed attempt
}

func (c errorFilter) With(fields []zapcore.Field) zapcore.Core {
	c.Core = c.Core.With(fields)
	return c
}

func (c errorFilter) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(entry.Level) {
		return checked.AddCore(entry, c)
	}
	return checked
}

func (c errorFilter) Write(entry zapcore.Entry, fields []zapcore.Field) error {
	if c.reasons.of(c.endpoints) == wantsCertificate { // drop the entry, because the command prints this reason
		return nil
	}
	for _, field := range fields {
		err, ok := field.Interface.(error)
		if !ok || field.Type != zapcore.ErrorType {
			continue
		}
		if reason := noConnection(err.Error()); reason != "" {
			c.reasons.note(c.endpoints, reason)
			return nil
		}
		if reason := refusalOf(err); reason != "" {
			c.reasons.note(c.endpoints, reason)
			return nil
		}
		if answered(err) || status.Convert(err).Message() == phrases.NotExecuted {
			return nil
		}
	}
	if c.terminal && entry.Message == "retrying of unary invoker failed" {
		return nil
	}
	return c.Core.Write(entry, fields)
}

// refusalOf returns the reason why a member has sent the client on to the others, or "" if err is something else.
func refusalOf(err error) string {
	refusal := status.Convert(err)
	for _, detail := range refusal.Details() {
		if reason, ok := detail.(*wrapperspb.StringValue); ok && refusal.Message() == phrases.NotExecuted {
			return reason.Value
		}
	}
	if strings.HasSuffix(refusal.Message(), phrases.UseAnotherMember) {
		return refusal.Message()
	}
	return ""
}

func answered(err error) bool {
	code := status.Code(err)
	return code != codes.Unavailable && code != codes.Unknown
}

// noAnswer is the reason if a connection is neither established nor refused, for example because the server is suspended.
const noAnswer = "the server does not answer"

// noConnection extracts the reason for a missing connection from an error text of gRPC. It returns "" if the text is
// about something else.
//
//	latest balancer error: connection error: desc = "transport: Error while dialing: dial tcp [::1]:1: connect: connection refused"
//	=> dial tcp [::1]:1: connect: connection refused
func noConnection(text string) string {
	if strings.HasSuffix(text, "while waiting for connections to become ready") {
		return noAnswer
	}
	reason := afterLast(text, "connection error: desc = ")
	if reason == "" {
		reason = afterLast(text, "latest balancer error: ")
	}
	if quoted, err := strconv.QuotedPrefix(reason); err == nil {
		reason, _ = strconv.Unquote(quoted) // cannot fail: QuotedPrefix has checked the syntax
	}
	reason = strings.TrimPrefix(strings.TrimPrefix(reason, "transport: "), "Error while dialing: ")
	for _, h := range connectionHints {
		if h.text.MatchString(reason) {
			return reason + "; " + h.hint
		}
	}
	return reason
}

// afterLast returns the text after the last separator, or "" if there is none.
func afterLast(text, separator string) string {
	if at := strings.LastIndex(text, separator); at >= 0 {
		return text[at+len(separator):]
	}
	return ""
}

// connectionHints add a remedy to reasons that do not suggest one.
var connectionHints = []struct {
	text lazyregexp.Regexp
	hint string
}{
	{lazyregexp.New(`tls: certificate required`), "set --cert and --key"},
	{lazyregexp.New(`remote error: tls: (unknown certificate authority|bad certificate)`),
		"the server does not accept the certificate in --cert"},
	{lazyregexp.New(`write: broken pipe`), "the server may not accept the certificate in --cert"},
	{lazyregexp.New(`first record does not look like a TLS handshake`),
		"the server does not use TLS; put http:// before its address"},
	{lazyregexp.New(`certificate signed by unknown authority`),
		"set --cacert to the file with the server's certificate authority"},
	{lazyregexp.New(`error reading server preface: (EOF|.*reset by peer)`),
		"if the server uses TLS, put https:// before its address"},
}
