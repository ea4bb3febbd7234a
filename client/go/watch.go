// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"bufio"
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"
)

const heartbeat = 5 * time.Second // A gateway sends something at least this often.

// Change is a "put", a "deleted", or a "deleted_range" from Key to before End. An empty End is no bound.
type Change struct {
	Kind, Key, End string
	Value          []byte
	Expired        bool
}

// Event is a "reset", "row", "listed", "change", "progress", "silent" or "back". Its Token resumes
// the watch after it, and is empty until a listing is complete.
type Event struct {
	Kind, Token string
	Changes     []Change
}

// Watching describes a watch. With Listing, a watch without a token begins with a "reset" and the
// existing keys, and does so again after a gap. Otherwise a gap ends it with ErrGap.
type Watching struct {
	Prefix, After    string // After is a token.
	Ordered, Listing bool
}

type message struct {
	Event, Message       string
	Key, Value, From, To data
	Expired              bool
	Changes              []message
}

func (m message) event(token string) Event {
	event := Event{Kind: m.Event, Token: token}
	if m.Key != nil {
		m.Changes = []message{m}
	}
	if m.Event == "put" || m.Event == "deleted" || m.Event == "transaction" {
		event.Kind = "change"
	}
	for _, c := range m.Changes {
		event.Changes = append(event.Changes, Change{strings.Replace(c.Event, "row", "put", 1), string(c.Key) + string(c.From), string(c.To), c.Value, c.Expired})
	}
	return event
}

// Watch iterates over the changes after a token, or else from the first event on, and resumes at
// any gateway. An error is the last element. From Go 1.23 on, the result can follow "range".
func (c *Client) Watch(ctx context.Context, w Watching) func(yield func(Event, error) bool) {
	path := target("/v1/watch", "", "prefix", w.Prefix, "ordered", strconv.FormatBool(w.Ordered), "list", strconv.FormatBool(w.Listing))
	return func(yield func(Event, error) bool) {
		for w, tries, more := w, 0, true; more; tries++ {
			before, headers := w.After, map[string]string{"Last-Event-ID": w.After}
			a, err := c.send(ctx, request{method: "GET", path: path, headers: headers, stream: true, patience: c.config.AttemptTimeout + heartbeat}, nil)
			if err == nil {
				more, err = w.read(a, yield)
			}
			if err != nil {
				yield(Event{}, err)
				return
			} else if w.After != before {
				tries = 0
			}
			if more && ctx.Err() == nil {
				c.leave(a.gateway)
				pause(ctx, backoff(tries))
			}
		}
	}
}

// read yields each event once its blank line has arrived, and reports whether the caller wants more.
func (w *Watching) read(a *answer, yield func(Event, error) bool) (bool, error) {
	defer a.close()
	defer a.Body.Close()
	more := !w.Listing || w.After != "" || yield(Event{Kind: "reset"}, nil)
	for reader, m, id := bufio.NewReader(a), (message{}), w.After; more; {
		line, err := reader.ReadString('\n')
		name, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		switch {
		case err != nil:
			return true, nil
		case name == "id": // A gateway sends the id before the data.
			id, m.Event = strings.TrimSpace(value), "progress"
		case name == "data":
			if err := json.Unmarshal([]byte(value), &m); err != nil {
				return false, err
			}
		case name != "" || value != "" || m.Event == "":
		case m.Event == "gap" && w.Listing:
			w.After = ""
			return true, nil
		case m.Event == "gap":
			return false, &Error{Kind: ErrGap, Code: "GAP", Text: strings.TrimSpace("changes were missed; read the keys again. " + m.Message)}
		default:
			w.After, more, m = id, yield(m.event(id), nil), message{}
		}
	}
	return false, nil
}
