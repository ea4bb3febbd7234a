// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// These are hundredths of the TTL, counted from the sending of the last successful renewal. The
	// store counts from a later moment, so a holder gives up before anyone else can take its place.
	renewAfter, trustFor = 33, 90
	renewalPatience      = 20                     // This wait at one gateway leaves time to try two more.
	defaultTTL           = 10 * time.Second       // A TTL of zero means this.
	electionPoll         = 250 * time.Millisecond // A candidate looks this often whether the leader has gone.
)

// Hold is a lock or a lease, which renews itself until it is released. The Token of a lock is its fencing token.
type Hold struct {
	Token  string
	client *Client
	path   string
	ttl    time.Duration
	sent   atomic.Pointer[time.Time]
	ctx    context.Context
	end    context.CancelFunc
}

// Leadership is the lease of an election's winner. Guard holds in a transaction until it is deposed.
type Leadership struct {
	*Hold
	Guard Step
}

// Context returns a context that is canceled when the hold is lost or released.
func (h *Hold) Context() context.Context { return h.ctx }

// Held reports whether it is certainly still held. Unlike the context, it is right at once after a pause.
func (h *Hold) Held() bool {
	if h.left(trustFor) <= 0 {
		h.end()
	}
	return h.ctx.Err() == nil
}

// Release ends it. If no gateway answers, its TTL ends it.
func (h *Hold) Release() {
	h.end()
	_, _ = h.send(context.Background(), "DELETE", h.left(100))
}

func (h *Hold) left(hundredths time.Duration) time.Duration {
	return h.ttl/100*hundredths - time.Since(*h.sent.Load())
}

func (h *Hold) send(ctx context.Context, method string, timeout time.Duration) (*answer, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	patience := shorter(h.client.config.AttemptTimeout, h.ttl/100*renewalPatience)
	return h.client.send(ctx, request{method: method, path: h.path + "/" + h.Token, patience: patience, endless: true}, nil)
}

func (h *Hold) renew() {
	defer h.end()
	for {
		pause(h.ctx, h.left(renewAfter))
		a, err := h.send(h.ctx, "PUT", h.left(trustFor))
		if err != nil || !h.Held() {
			return
		}
		h.sent.Store(&a.sent)
	}
}

// A repeat is harmless: nobody renews a grant whose answer was lost, so its TTL ends it.
func (c *Client) grant(ctx context.Context, path string, ttl, wait time.Duration, fields map[string]any) (*Hold, error) {
	if ttl == 0 {
		ttl = defaultTTL
	}
	fields["ttl_ms"] = milliseconds(ttl)
	for began := time.Now(); ; {
		var granted struct {
			Lock  string `json:"lock_token"`
			Lease string
		}
		a, err := c.post(ctx, request{path: path, patience: c.config.AttemptTimeout + wait}, fields, &granted)
		if err != nil {
			return nil, err
		}
		h := &Hold{Token: granted.Lock + granted.Lease, client: c, path: path, ttl: ttl}
		if h.sent.Store(&a.sent); h.left(renewAfter) <= 0 { // A grant that was waited for has an unknown age.
			a, err = h.send(ctx, "PUT", ttl)
		}
		if err == nil {
			h.sent.Store(&a.sent)
			h.ctx, h.end = context.WithCancel(context.Background())
			go h.renew()
			return h, nil
		} else if !errors.Is(err, ErrLost) && !errors.Is(err, ErrUnavailable) || c.isLate(began) {
			return nil, err
		}
	}
}

// Locking describes a lock.
type Locking struct {
	Keys      []string
	TTL, Wait time.Duration // A Wait of Forever has no limit.
	Shared    bool
}

// Forever is the longest duration.
const Forever time.Duration = 1<<63 - 1

// Lock locks all keys. It fails with ErrConflict if another holder keeps one for longer than Wait.
func (c *Client) Lock(ctx context.Context, lock Locking) (*Hold, error) {
	keys := Step{}
	for _, key := range lock.Keys {
		keys = append(keys, key)
	}
	// The wait has turns, because a paused gateway looks like a lock that stays taken.
	for began, left := time.Now(), lock.Wait; ; {
		turn := shorter(left, c.config.AttemptTimeout)
		h, err := c.grant(ctx, "/v1/locks", lock.TTL, turn, map[string]any{"keys": keys, "shared": lock.Shared, "wait_ms": milliseconds(turn)})
		if left = lock.Wait - time.Since(began); !hasCode(err, "LOCKED") || left <= 0 {
			return h, err
		}
	}
}

// Lease opens a lease, to which Put and Txn can bind keys.
func (c *Client) Lease(ctx context.Context, ttl time.Duration) (*Hold, error) {
	return c.grant(ctx, "/v1/leases", ttl, 0, map[string]any{})
}

// Elect waits until this client leads. The key holds the name for as long as it does.
func (c *Client) Elect(ctx context.Context, key, name string, ttl time.Duration) (*Leadership, error) {
	for ; ; pause(ctx, electionPoll) {
		if leader, err := c.Get(ctx, key); err != nil {
			return nil, err
		} else if leader != nil {
			continue
		}
		lease, err := c.Lease(ctx, ttl)
		if err != nil {
			return nil, err
		}
		version, err := c.Put(ctx, key, []byte(name), WithLease(lease), IfAbsent())
		if err == nil && lease.Held() {
			return &Leadership{lease, Step{"version", key, version}}, nil
		}
		lease.Release() // This also undoes a write in doubt.
		if err != nil && !errors.Is(err, ErrConflict) && !errors.Is(err, ErrLost) && !errors.Is(err, ErrInDoubt) {
			return nil, err
		}
	}
}
