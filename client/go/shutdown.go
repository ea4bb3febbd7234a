// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// work has a function to end each running request and each hold of a client.
type work struct {
	mutex sync.Mutex
	ends  map[*func()]bool // This is nil after a shutdown.
	busy  atomic.Int32     // This many grants and releases are under way.
}

// start runs a function in the background, and a shutdown waits for it.
func (w *work) start(function func()) {
	w.busy.Add(1)
	go func() {
		defer w.busy.Add(-1)
		function()
	}()
}

// add returns the function that undoes it, or nil after a shutdown.
func (w *work) add(end func()) func() {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if w.ends == nil {
		return nil
	}
	w.ends[&end] = true
	return func() {
		w.mutex.Lock()
		defer w.mutex.Unlock()
		delete(w.ends, &end)
	}
}

func (w *work) hasEnded() bool {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return w.ends == nil
}

// bind returns a context that a shutdown cancels too.
func (w *work) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	remove := w.add(cancel)
	if remove == nil {
		cancel()
		return ctx, cancel
	}
	return ctx, func() {
		remove()
		cancel()
	}
}

// Shutdown ends all calls and watches, releases all locks and leases, and refuses further calls.
// It waits up to a second for the releases, and then until the context or AttemptTimeout ends. The
// error says that some are still under way.
func (c *Client) Shutdown(ctx context.Context) error {
	defer c.Close()
	c.work.mutex.Lock()
	ends := c.work.ends
	c.work.ends = nil
	c.work.mutex.Unlock()
	for end := range ends {
		c.work.start(*end)
	}
	ctx, cancel := context.WithTimeout(ctx, c.config.AttemptTimeout)
	defer cancel()
	for began := time.Now(); c.work.busy.Load() > 0; time.Sleep(pauseMin) {
		if ctx.Err() != nil && time.Since(began) >= cleanUpTime {
			return failFor(ErrInDoubt, "ABORTED", "a hold may last until its TTL ends", ctx.Err())
		}
	}
	return nil
}
