package scenario

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	pb "github.com/upkeep-kv/upkeep/proto/etcdserverpb"
	"github.com/upkeep-kv/upkeep/proto/mvccpb"
)

// This file has the probes for calls that outlast their line.

const watchMethod = "Watch/Watch"

// openCall is a call that the script has opened. It is read only while a probe waits for a response, so a script can
// play a slow client.
type openCall struct {
	method string
	stream Stream
	end    func()
	// reading delivers a response for which a probe has begun to wait. It is nil if there is none.
	reading chan received
	// unshown contains the events that the probe "events" has received beyond its count.
	unshown []string
}

type received struct {
	response *pb.WatchResponse
	err      error
}

func (c Client) named(name string) (*openCall, error) {
	if c.calls[name] == nil {
		return nil, invalid("no call is open as %q", name)
	}
	return c.calls[name], nil
}

func openProbe(c Client, args []string) (string, error) {
	request, response, err := messagesOf(args[1], args[2:])
	if err != nil {
		return "", err
	}
	stream, end, err := c.Begin(args[1], request, response)
	if err != nil {
		return "", err
	}
	c.calls[args[0]] = &openCall{method: args[1], stream: stream, end: end}
	return c.show(response)
}

func sendProbe(c Client, args []string) (string, error) {
	call, err := c.named(args[0])
	if err != nil {
		return "", err
	}
	request, _, err := messagesOf(call.method, args[1:])
	if err != nil {
		return "", err
	}
	return "", call.stream.SendMsg(request)
}

// next returns the next response of a watch. A response that arrives too late is kept for the next probe.
func (c Client) next(call *openCall) (*pb.WatchResponse, error) {
	if call.method != watchMethod {
		return nil, invalid("%s is not a watch", call.method)
	}
	if call.reading == nil {
		reading := make(chan received, 1)
		c.background.Go(func() {
			response := &pb.WatchResponse{}
			err := call.stream.RecvMsg(response)
			reading <- received{response, err}
		})
		call.reading = reading
	}
	select {
	case r := <-call.reading:
		call.reading = nil
		return r.response, r.err
	case <-time.After(c.Patience):
		return nil, context.DeadlineExceeded
	}
}

func countOf(word string) (int, error) {
	count, err := strconv.Atoi(word)
	if err != nil || count < 1 {
		return 0, invalid("%q is not a number of events", word)
	}
	return count, nil
}

func receiveProbe(c Client, args []string) (string, error) {
	call, err := c.named(args[0])
	if err != nil {
		return "", err
	}
	if len(args) > 1 {
		return c.receiveSizes(call, args[1])
	}
	response, err := c.next(call)
	if err != nil {
		return "", err
	}
	return describeWatch(response), nil
}

// receiveSizes describes how a number of events is divided among responses.
func (c Client) receiveSizes(call *openCall, count string) (string, error) {
	missing, err := countOf(count)
	if err != nil {
		return "", err
	}
	var sizes []string
	for missing > 0 {
		response, err := c.next(call)
		if err != nil {
			return "", err
		}
		missing -= len(response.Events)
		size := fmt.Sprintf("%d events at revision %d", len(response.Events), response.Header.GetRevision())
		if response.Fragment {
			size += ", fragment"
		}
		sizes = append(sizes, size)
	}
	return strings.Join(sizes, "; "), nil
}

// eventsProbe shows the next events, or the reason why there are fewer.
func eventsProbe(c Client, args []string) (string, error) {
	call, err := c.named(args[0])
	if err != nil {
		return "", err
	}
	count, err := countOf(args[1])
	if err != nil {
		return "", err
	}
	for len(call.unshown) < count {
		response, err := c.next(call)
		if err != nil {
			return "", err
		}
		call.unshown = append(call.unshown, describeEvents(response.Events)...)
		if response.Canceled {
			return strings.Join(append(call.unshown, describeWatch(response)), "\n"), nil
		}
	}
	shown := call.unshown[:count]
	call.unshown = call.unshown[count:]
	return strings.Join(shown, "\n"), nil
}

func describeWatch(r *pb.WatchResponse) string {
	switch {
	case r.CompactRevision > 0:
		return fmt.Sprintf("watcher %d canceled: compacted at revision %d", r.WatchId, r.CompactRevision)
	case r.Canceled:
		return strings.TrimSuffix(fmt.Sprintf("watcher %d canceled: %s", r.WatchId, r.CancelReason), ": ")
	case r.Created:
		return "watching"
	case len(r.Events) == 0:
		return fmt.Sprint("progress up to revision ", r.Header.GetRevision())
	}
	return strings.Join(describeEvents(r.Events), "\n")
}

func describeEvents(events []*mvccpb.Event) (lines []string) {
	for _, e := range events {
		line := strings.ToLower(e.Type.String()) + " " + describePair(e.Kv)
		if e.PrevKv != nil {
			line += ", was " + describeValue(e.PrevKv.Value)
		}
		lines = append(lines, line)
	}
	return lines
}
