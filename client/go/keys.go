// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Entry is a key with its value. Only Get sets Expires, and only for a key that has one.
type Entry struct {
	Key, Version string
	Value        []byte
	Expires      time.Time
}

// An Option changes a request. An operation that cannot obey it fails with ErrInvalid.
type Option struct{ name, value string }

// TTL makes the keys of a Put or Txn expire.
func TTL(ttl time.Duration) Option { return Option{"ttl", fmt.Sprint(milliseconds(ttl), "ms")} }

// KeepTTL makes a Put keep the TTL or lease of the key.
func KeepTTL() Option { return Option{"keep_ttl", "true"} }

// WithLease binds the keys of a Put or Txn to a lease.
func WithLease(lease *Hold) Option { return Option{"lease", lease.Token} }

// WithLock runs a request under a lock, which must hold all of its keys.
func WithLock(lock *Hold) Option { return Option{"lock_token", lock.Token} }

// IfVersion makes a Put or Delete fail with ErrConflict unless the key has this version.
func IfVersion(version string) Option { return Option{"If-Match", `"` + version + `"`} }

// IfAbsent makes a Put fail with ErrConflict if the key exists.
func IfAbsent() Option { return Option{"If-None-Match", "*"} }

// Stale lets any replica answer a Get.
func Stale() Option { return Option{"stale", "true"} }

func milliseconds(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

func (c *Client) onKey(ctx context.Context, method, key string, value []byte, options []Option) (*Entry, error) {
	r, query := request{method: method, body: value, write: method != "GET", headers: map[string]string{}}, []string{}
	for _, option := range options {
		if strings.HasPrefix(option.name, "If-") {
			r.headers[option.name] = option.value
		} else {
			query = append(query, option.name, option.value)
		}
	}
	r.path = target("/v1/keys/", key, query...)
	a, err := c.send(ctx, r, nil)
	if method != "PUT" && hasCode(err, "NOT_FOUND") {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	entry := &Entry{Key: key, Value: a.body, Version: strings.Trim(a.Header.Get("ETag"), `W/"`)}
	if end, err := strconv.ParseInt(a.Header.Get("Kv-End"), 10, 64); err == nil {
		entry.Expires = time.UnixMilli(end)
	}
	return entry, nil
}

// Get reads a key, and returns nil if it does not exist.
func (c *Client) Get(ctx context.Context, key string, options ...Option) (*Entry, error) {
	return c.onKey(ctx, "GET", key, nil, options)
}

// Put writes a key, and returns its version.
func (c *Client) Put(ctx context.Context, key string, value []byte, options ...Option) (string, error) {
	entry, err := c.onKey(ctx, "PUT", key, value, options)
	if err != nil {
		return "", err
	}
	return entry.Version, nil
}

// Delete deletes a key, and reports whether it existed.
func (c *Client) Delete(ctx context.Context, key string, options ...Option) (bool, error) {
	entry, err := c.onKey(ctx, "DELETE", key, nil, options)
	return entry != nil, err
}

// Incr adds to a number, and returns the sum. It may fail with ErrResultsLost.
func (c *Client) Incr(ctx context.Context, key string, by int64) (int64, error) {
	result, err := c.Txn(ctx, Txn{Then: []Step{{"incr", key, by}}})
	values, lost := result.Values()
	if err = first(err, lost); err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(values[0]), 10, 64)
}

type page struct {
	Result           [][]data
	Versions         []string
	Snapshot, Cursor string
	More             bool
}

func (c *Client) page(ctx context.Context, query ...string) (p page, err error) {
	_, err = c.send(ctx, request{method: "GET", path: target("/v1/keys", "", query...)}, &p)
	return p, err
}

// An idle snapshot closes by itself, so one attempt is enough.
func (c *Client) closeSnapshot(ctx context.Context, name *string) {
	if *name != "new" {
		_, _ = c.send(ctx, request{method: "DELETE", path: target("/v1/snapshots/", *name), once: true}, nil)
	}
}

// Items iterates over the keys with a prefix in order, all from one snapshot. An error is the last
// element. From Go 1.23 on, the result can follow "range".
func (c *Client) Items(ctx context.Context, prefix string) func(yield func(Entry, error) bool) {
	return func(yield func(Entry, error) bool) {
		last := page{Snapshot: "new", More: true}
		defer c.closeSnapshot(ctx, &last.Snapshot)
		for last.More {
			p, err := c.page(ctx, "prefix", prefix, "snapshot", last.Snapshot, "cursor", last.Cursor)
			if err != nil {
				yield(Entry{}, err)
				return
			}
			last = p
			for i, row := range p.Result {
				if !yield(Entry{Key: string(row[0]), Value: row[1], Version: p.Versions[i]}, nil) {
					return
				}
			}
		}
	}
}

// Step is a guard or a step, such as {"incr", "a", 5}. It takes strings, bytes, integers and durations.
type Step []any

// MarshalJSON encodes the step for the gateway, in hex where it is not text.
func (s Step) MarshalJSON() ([]byte, error) {
	words := make([]any, len(s))
	for i, word := range s {
		words[i] = encode(word)
	}
	return json.Marshal(words)
}

func encode(word any) any {
	switch word := word.(type) {
	case []byte:
		return encode(string(word))
	case string:
		if !utf8.ValidString(word) {
			return map[string]string{"hex": hex.EncodeToString([]byte(word))}
		}
	case time.Duration:
		return TTL(word).value
	}
	return word
}

// Txn runs the steps of Then if all guards hold, and otherwise those of Else.
type Txn struct{ Guards, Then, Else []Step }

// Result is the outcome of a Txn. Held says whether the guards held.
type Result struct {
	Held bool
	rows [][]data
}

// Values returns the result of each step that ran, nil for none. It may fail with ErrResultsLost.
func (r Result) Values() ([][]byte, error) {
	if r.rows == nil {
		return nil, &Error{Kind: ErrResultsLost, Code: "RESULTS_LOST", Text: "executed once, but the results are lost; read the keys"}
	}
	values := make([][]byte, len(r.rows))
	for i, row := range r.rows {
		values[i] = row[1]
	}
	return values, nil
}

func (c *Client) post(ctx context.Context, r request, fields map[string]any, result any) (a *answer, err error) {
	if r.body, err = json.Marshal(fields); err != nil {
		return nil, &Error{ErrInvalid, "INVALID", err.Error(), err}
	}
	r.method = "POST"
	return c.send(ctx, r, result)
}

// Txn runs a guarded transaction.
func (c *Client) Txn(ctx context.Context, txn Txn, options ...Option) (Result, error) {
	fields := map[string]any{"guards": append([]Step{}, txn.Guards...), "ops": append([]Step{}, txn.Then...), "else": append([]Step{}, txn.Else...)}
	for _, option := range options {
		fields[option.name] = option.value
	}
	var answer struct {
		Held bool `json:"guards_held"`
		Rows [][]data
	}
	_, err := c.post(ctx, request{path: "/v1/txn", write: true}, fields, &answer)
	return Result{answer.Held, answer.Rows}, err
}

// Call calls a procedure, which may wait for so long. A call that may have been executed is not repeated.
func (c *Client) Call(ctx context.Context, tag, procedure string, argument []byte, wait time.Duration) ([]byte, error) {
	var answer struct{ Result data }
	fields := map[string]any{"tag": tag, "procedure": procedure, "argument": encode(argument), "wait_ms": milliseconds(wait)}
	_, err := c.post(ctx, request{path: "/v1/call", call: true, patience: c.config.AttemptTimeout + wait}, fields, &answer)
	return answer.Result, err
}
