// SPDX-License-Identifier: Apache-2.0

package kv

import (
	"context"
	"crypto/rand"
	"math"
	"sync"
	"time"
)

const pauseMin, pauseMax = 20 * time.Millisecond, time.Second

// In each lane, the first requests run, and the others wait in their order.
type lanes struct {
	mutex  sync.Mutex
	byName map[string]*lane
}

type lane struct {
	running chan struct{}
	users   int
}

// use counts those who run or wait in a lane, which exists only while there are any.
func (l *lanes) use(name string, width, change int) chan struct{} {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.byName == nil {
		l.byName = map[string]*lane{}
	}
	used := l.byName[name]
	if used == nil {
		used = &lane{running: make(chan struct{}, width)}
		l.byName[name] = used
	}
	used.users += change
	if used.users == 0 {
		delete(l.byName, name)
	}
	return used.running
}

func (l *lanes) hasQueue(name string) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	used := l.byName[name]
	return used != nil && used.users > cap(used.running)
}

// enter returns the function that leaves the lane, or nil if the wait has ended first.
func (l *lanes) enter(ctx context.Context, name string, width int, end time.Time) func() {
	if ctx.Err() != nil {
		return nil
	}
	running := l.use(name, width, 1)
	exit := func() {
		<-running
		l.use(name, width, -1)
	}
	select {
	case running <- struct{}{}:
		return exit
	default:
	}
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	select {
	case running <- struct{}{}:
		return exit
	case <-ctx.Done():
		l.use(name, width, -1)
		return nil
	}
}

func random(size int) []byte {
	b := make([]byte, size)
	if _, err := rand.Read(b); err != nil {
		panic(err)
	}
	return b
}

func shorter[T int | time.Duration](a, b T) T {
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
func pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}
