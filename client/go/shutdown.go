// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"sync"
)

// work has a function to end each running request and each hold of a client.
type work struct {
	mutex sync.Mutex
	ends  map[*func()]bool // This is nil after a shutdown.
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
// It waits for the releases until the context ends, and for at most AttemptTimeout.
func (c *Client) Shutdown(ctx context.Context) {
	c.work.mutex.Lock()
	ends := c.work.ends
	c.work.ends = nil
	c.work.mutex.Unlock()
	ctx, cancel := context.WithTimeout(ctx, c.config.AttemptTimeout)
	defer cancel()
	var all []<-chan struct{}
	for end := range ends {
		all = append(all, detach(*end))
	}
	for _, done := range all {
		await(ctx, done, Forever)
	}
	c.Close()
}
