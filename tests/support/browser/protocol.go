package browser

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// protocol sends requests to the browser and receives its responses and events. Each message is a JSON value followed
// by a zero byte.
type protocol struct {
	to   io.Writer
	done sync.WaitGroup

	mu struct {
		sync.Mutex
		next    int
		waiting map[int]chan message
		seen    []message
	}
}

type message struct {
	ID     int             `json:"id"`
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
	Result json.RawMessage `json:"result"`
	Error  *struct{ Message string }
}

func newProtocol(to io.Writer, from io.Reader) *protocol {
	p := &protocol{to: to}
	p.mu.waiting = map[int]chan message{}
	p.done.Go(func() { p.receive(bufio.NewReader(from)) })
	return p
}

func (p *protocol) receive(from *bufio.Reader) {
	for {
		text, err := from.ReadBytes(0)
		var m message
		if err == nil {
			err = json.Unmarshal(text[:len(text)-1], &m)
		}
		p.mu.Lock()
		if err != nil {
			for id, c := range p.mu.waiting {
				delete(p.mu.waiting, id)
				close(c)
			}
			p.mu.waiting = nil
			p.mu.Unlock()
			return
		}
		if c := p.mu.waiting[m.ID]; c != nil {
			delete(p.mu.waiting, m.ID)
			c <- m
		} else if m.Method != "" {
			p.mu.seen = append(p.mu.seen, m)
		}
		p.mu.Unlock()
	}
}

func (p *protocol) wait() { p.done.Wait() }

// patience is the timeout of each request.
const patience = 2 * time.Minute

var errEnded = errors.New("the browser has ended")

// call sends a request and decodes the response into result, unless result is nil. An empty session addresses the
// browser itself instead of a page.
func (p *protocol) call(session, method string, params, result any) error {
	c := make(chan message, 1)
	p.mu.Lock()
	if p.mu.waiting == nil {
		p.mu.Unlock()
		return errEnded
	}
	p.mu.next++
	request := map[string]any{"id": p.mu.next, "method": method}
	if params != nil {
		request["params"] = params
	}
	if session != "" {
		request["sessionId"] = session
	}
	p.mu.waiting[p.mu.next] = c
	text, err := json.Marshal(request)
	if err == nil {
		_, err = p.to.Write(append(text, 0))
	}
	p.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case m, ok := <-c:
		switch {
		case !ok:
			return errEnded
		case m.Error != nil:
			return fmt.Errorf("%s: %s", method, m.Error.Message)
		case result == nil:
			return nil
		}
		return json.Unmarshal(m.Result, result)
	case <-time.After(patience):
		return fmt.Errorf("%s: no response within %s", method, patience)
	}
}

// events returns the events received so far.
func (p *protocol) events() []message {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.seen
}

// text returns the string at path in the event's parameters, or "" if there is none.
func (m message) text(path ...string) string {
	var at any
	if json.Unmarshal(m.Params, &at) != nil {
		return ""
	}
	for _, name := range path {
		object, _ := at.(map[string]any)
		at = object[name]
	}
	text, _ := at.(string)
	return text
}
