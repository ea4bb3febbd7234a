// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"container/list"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const pauseMin, pauseMax = 20 * time.Millisecond, time.Second

const (
	// A request that takes this long probably waits for a lock or a failed partition.
	stall = 250 * time.Millisecond
	// Beside such a request, so does one that has taken this many times as long as the last to end.
	stallFactor = 2
	// A clean-up delays its caller for at most this long.
	cleanUpTime = time.Second
)

// In each lane, the first requests run, and the others wait in their order. In an elastic lane, a
// stalled request frees its place and keeps its connection.
type lanes struct {
	mutex      sync.Mutex
	used       map[lane]*places
	stalledMax int
}

// All lanes of all clients share the open files of the process.
var allStalled atomic.Int32

// The program needs its other files, and renewals need connections.
func stalledMax() int {
	files := math.MaxInt
	limits, _ := os.ReadFile("/proc/self/limits")
	_, rest, _ := strings.Cut(string(limits), "open files")
	_, _ = fmt.Sscan(rest, &files)
	return files / 2
}

type lane struct {
	name    string
	width   int
	elastic bool
}

// The elements of each list are of type *place, oldest first.
type places struct{ queued, running, stalled list.List }

type place struct {
	list     *list.List
	element  *list.Element
	began    time.Time
	admitted chan struct{}
}

func (p *place) moveTo(next *list.List) {
	p.list.Remove(p.element)
	p.list, p.element = next, next.PushBack(p)
}

func oldest(l *list.List) *place { return l.Front().Value.(*place) }

// advance needs the mutex.
func (l *lanes) advance(which lane, endedBegan time.Time) {
	all, limit := l.used[which], time.Now().Add(-stall)
	if all == nil {
		return
	}
	hasStall := all.stalled.Len() > 0 && oldest(&all.stalled).began.Before(limit)
	if took := time.Since(endedBegan); hasStall && took < stall/stallFactor {
		limit = time.Now().Add(-stallFactor * took)
	}
	for which.elastic && all.running.Len() > 0 && int(allStalled.Load()) < l.stalledMax &&
		!oldest(&all.running).began.After(limit) {
		oldest(&all.running).moveTo(&all.stalled)
		allStalled.Add(1)
	}
	for all.queued.Len() > 0 && all.running.Len() < which.width {
		p := oldest(&all.queued)
		p.moveTo(&all.running)
		p.began = time.Now()
		close(p.admitted)
	}
	if all.running.Len()+all.stalled.Len() == 0 {
		delete(l.used, which)
	}
}

func (l *lanes) join(which lane) *place {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.used[which] == nil {
		l.used[which] = &places{}
	}
	p := &place{list: &l.used[which].queued, admitted: make(chan struct{})}
	p.element = p.list.PushBack(p)
	l.advance(which, time.Time{})
	return p
}

func (l *lanes) leave(which lane, p *place) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if p.list == &l.used[which].stalled {
		allStalled.Add(-1)
	}
	p.list.Remove(p.element)
	l.advance(which, p.began)
}

// enter returns the function that leaves the lane, or nil if the wait has ended first.
func (l *lanes) enter(ctx context.Context, which lane, end time.Time) func() {
	if ctx.Err() != nil {
		return nil
	}
	p := l.join(which)
	if !await(ctx, p.admitted, time.Until(end)) {
		l.leave(which, p)
		return nil
	}
	timer := time.AfterFunc(stall, func() {
		l.mutex.Lock()
		defer l.mutex.Unlock()
		l.advance(which, time.Time{})
	})
	return func() {
		timer.Stop()
		l.leave(which, p)
	}
}

// await reports whether the channel is closed in time.
func await(ctx context.Context, done <-chan struct{}, d time.Duration) bool {
	select {
	case <-done:
		return true
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// detach runs a function in the background, and closes the result after it.
func detach(function func()) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		function()
	}()
	return done
}

// cleanUp waits although the caller's context has ended, because the program may exit next.
func cleanUp(function func() error) {
	await(context.Background(), detach(func() { _ = function() }), cleanUpTime)
}

func random(size int) []byte {
	b := make([]byte, size)
	if _, err := rand.Read(b); err != nil {
		panic(err)
	}
	return b
}

func shorter[T int | int64 | time.Duration](a, b T) T {
	if a < b {
		return a
	}
	return b
}

func backoff(tries int) time.Duration {
	longest := time.Duration(math.Min(math.Ldexp(float64(pauseMin), tries), float64(pauseMax)))
	return longest/2 + longest/512*time.Duration(random(1)[0])
}

// pause ends early with the context, which the next request then reports.
func pause(ctx context.Context, d time.Duration) { await(ctx, nil, d) }
