// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const heartbeat = 5 * time.Second // A gateway sends something at least this often.

const listingsMax = 3 // A listing that breaks off begins again, but not for ever.

var errWatching = errors.New("the watch was running")

// ChangeKind says what a Change has done.
type ChangeKind string

// These are the kinds of a Change.
const (
	ChangePut          ChangeKind = "put"
	ChangeDeleted      ChangeKind = "deleted"
	ChangeDeletedRange ChangeKind = "deleted_range"
)

// Change is a write. A deleted range reaches from Key to before End; an empty End is no bound.
type Change struct {
	Kind, Key, End string
	Value          []byte
	Expired        bool
	Version        string
	Previous       *Entry // This is nil unless the watch asks for it and the key existed.
}

// Type returns the Kind with its type.
func (c Change) Type() ChangeKind { return ChangeKind(c.Kind) }

// Time returns when the change was made, by its leader's clock.
func (c Change) Time() time.Time {
	us, _ := strconv.ParseInt(fmt.Sprintf("%.16s", c.Version), 16, 64)
	return time.UnixMicro(us)
}

// EventKind says what an Event reports.
type EventKind string

// These are the kinds of an Event.
const (
	EventReset    EventKind = "reset"    // A listing begins, so empty your copy.
	EventRow      EventKind = "row"      // The listing has this key.
	EventListed   EventKind = "listed"   // The listing is complete.
	EventChange   EventKind = "change"   // A key has changed, or a transaction was committed.
	EventProgress EventKind = "progress" // Only the token is new.
	EventSilent   EventKind = "silent"   // A partition has stopped answering.
	EventBack     EventKind = "back"     // It answers again.
)

// Event is an element of a watch. Its Token resumes the watch after it, and is empty until a
// listing is complete.
type Event struct {
	Kind, Token string
	Changes     []Change
}

// Type returns the Kind with its type.
func (e Event) Type() EventKind { return EventKind(e.Kind) }

// Watching describes a watch. With Listing, a watch without a token begins with a "reset" and the
// existing keys, and does so again after a gap. Otherwise a gap ends it with ErrGap.
type Watching struct {
	Prefix, After    string // After is a token.
	Ordered, Listing bool
	Previous         bool // This needs "kvctl watch keep-previous".
}

type message struct {
	Event, Message       string
	Key, Value, From, To data
	Expired              bool
	Changes              []message
	Version              uint64
	Group                uint16 `json:"version_group"`
	Previous             *message
}

func (m message) version() string { return fmt.Sprintf("%016x%04x", m.Version, m.Group) }

func (m message) event(token string) Event {
	event := Event{Kind: m.Event, Token: token}
	if m.Key != nil {
		m.Changes = []message{m}
	}
	if m.Event == "put" || m.Event == "deleted" || m.Event == "transaction" {
		event.Kind = "change"
	}
	for _, c := range m.Changes {
		change := Change{
			Kind: strings.Replace(c.Event, "row", "put", 1), Key: string(c.Key) + string(c.From),
			End: string(c.To), Value: c.Value, Expired: c.Expired, Version: m.version(),
		}
		if old := c.Previous; old != nil {
			change.Previous = &Entry{Key: change.Key, Value: old.Value, Version: old.version()}
		}
		event.Changes = append(event.Changes, change)
	}
	return event
}

// Watch iterates over the changes after a token, or else from the first event on, and resumes at
// any gateway. An error is the last element. From Go 1.23 on, the result can follow "range".
func (c *Client) Watch(ctx context.Context, w Watching) func(yield func(Event, error) bool) {
	return c.follow(ctx, "/v1/watch", w.query(), w)
}

// WatchSince is an ordered Watch that begins at an earlier time, unless it has a token.
func (c *Client) WatchSince(
	ctx context.Context, w Watching, since time.Time,
) func(yield func(Event, error) bool) {
	w.Ordered = true
	return c.follow(ctx, "/v1/watch", w.query().with("since", moment(since)), w)
}

// History iterates over the kept changes of a key, oldest first.
func (c *Client) History(ctx context.Context, key string) func(yield func(Change, error) bool) {
	events := c.follow(ctx, "/v1/history", params{"key": key}, Watching{})
	return func(yield func(Change, error) bool) {
		events(func(event Event, err error) bool {
			if err != nil {
				return yield(Change{}, err)
			} else if len(event.Changes) > 0 { // A transaction changes a key only once.
				return yield(event.Changes[0], nil)
			}
			return event.Type() != EventListed
		})
	}
}

func (w *Watching) query() params {
	return params{
		"prefix": w.Prefix, "ordered": flag(w.Ordered), "list": flag(w.Listing),
		"previous": flag(w.Previous),
	}
}

func (c *Client) follow(
	ctx context.Context, path string, query params, w Watching,
) func(yield func(Event, error) bool) {
	return func(yield func(Event, error) bool) {
		ctx, cancel := c.work.bind(ctx)
		defer cancel()
		r := request{method: "GET", path: path, stream: true, query: query}
		r.patience = c.config.AttemptTimeout + heartbeat
		heard := time.Now()
		var listing listingState
		hear := func(event Event, err error) bool {
			if event.Type() != EventReset {
				heard, r.cause = time.Now(), errWatching
			}
			listing.note(event.Type())
			return yield(event, err)
		}
		for w, tries, more := w, 0, true; more; tries++ {
			before := w.After
			r.headers = params{"Last-Event-ID": w.After}
			a, err := c.send(ctx, r, nil)
			if err == nil {
				more, err = w.read(a, &listing, hear)
			}
			if err == nil && more && ctx.Err() == nil {
				err = listing.noteEnd()
			}
			if err != nil {
				yield(Event{}, err)
				return
			} else if w.After != before {
				tries = 0
			}
			if more && ctx.Err() == nil {
				c.leave(a.gateway)
				c.warn(heard.Add(heartbeat), "WATCH", "no event arrives; a proxy may buffer them")
				pause(ctx, backoff(tries))
			}
		}
	}
}

type listingState struct {
	isAmidRows bool
	broken     int // This many listings in a row have broken off.
	reason     string
}

func (l *listingState) note(kind EventKind) {
	if kind == EventReset {
		l.isAmidRows, l.reason = false, "its connection ended"
	} else if kind == EventRow {
		l.isAmidRows = true
	} else if kind == EventListed {
		*l = listingState{}
	}
}

func (l *listingState) noteEnd() error {
	if l.isAmidRows {
		l.broken++
	}
	if l.broken < listingsMax {
		return nil
	}
	text := fmt.Sprintf("the listing broke off %d times; read its rows faster, or check the "+
		"gateways and any proxy; the last cause: %s", l.broken, l.reason)
	return fail(ErrUnavailable, "UNAVAILABLE", text)
}

// read yields each event once its blank line has arrived, and reports whether more are wanted.
func (w *Watching) read(a *answer, l *listingState, yield func(Event, error) bool) (bool, error) {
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
		case name == "reason":
			l.reason = strings.TrimSpace(value)
		case name == "data":
			if err := json.Unmarshal([]byte(value), &m); err != nil {
				return false, err
			}
		case name != "" || value != "" || m.Event == "":
		case m.Event == "gap" && w.Listing:
			w.After = ""
			return true, nil
		case m.Event == "gap":
			text := strings.TrimSpace("changes were missed; read the keys again. " + m.Message)
			return false, fail(ErrGap, "GAP", text)
		default:
			w.After, more, m = id, yield(m.event(id), nil), message{}
		}
	}
	return false, nil
}
