package holdfast

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	shortageLasts        = time.Minute
	longPollsInAShortage = 8
	maxDetached          = 64
	// For how many attempt timeouts other requests pause, so that the renewer can get a file
	// descriptor. A successful renewal ends the pause early.
	yieldForTimeouts = 10

	// While a request other than a poll can't get a file descriptor, waiters' short polls are sent
	// only during one pollWindow in each pollCycle.
	pollCycle = 6 * time.Second
	// Long enough for each postponed poll to be retried within the window.
	pollWindow = time.Second
)

// descriptors tracks the connections that can be closed when file descriptors run out.
type descriptors struct {
	mutex       sync.Mutex
	attempts    list.List // the *attempt of each attempt in flight
	detached    []*attempt
	waiters     list.List // each waiting *Session and *observer, oldest first
	shortUntil  time.Duration
	yieldsUntil time.Duration

	starved atomic.Int32 // how many requests lack a descriptor: see race.setStarved
}

func isOutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

func (d *descriptors) enter(into *list.List, value any) (leave func()) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	place := into.PushBack(value)
	return func() {
		d.mutex.Lock()
		defer d.mutex.Unlock()
		into.Remove(place)
	}
}

// keepDetached lets an attempt continue after its race has ended. If more than maxDetached attempts
// have been kept, it cancels the oldest.
func (d *descriptors) keepDetached(t *attempt) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	if d.detached = append(d.detached, t); len(d.detached) > maxDetached {
		d.detached[0].hangUp()
		d.detached = d.detached[1:]
	}
}

// beginShortage cancels long polls and overdue attempts. Waiters keep their places in the queues.
func (d *descriptors) beginShortage() {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	at := now()
	d.shortUntil = at + shortageLasts
	for each := d.attempts.Front(); each != nil; each = each.Next() {
		if t := each.Value.(*attempt); t.wait > shortWait || at >= t.overdueAt {
			t.hangUp()
		}
	}
}

// yieldToRenewer pauses all requests except renewals, so that the renewer gets a file descriptor.
func (d *descriptors) yieldToRenewer(until time.Duration) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.yieldsUntil = until
	for each := d.attempts.Front(); each != nil; each = each.Next() {
		each.Value.(*attempt).hangUp()
	}
}

func (d *descriptors) isShort() bool {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return now() < d.shortUntil
}

func (d *descriptors) isYielding() bool {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return d.yieldsUntil != 0 && now() < d.yieldsUntil
}

// postponesPolls returns true while another request lacks a file descriptor, except in a recurring
// window. Without the window, a waiter might never learn of its grant under continuous load. All
// polls share one window, so other requests get the remaining time however many waiters there are.
func (d *descriptors) postponesPolls() bool {
	return d.starved.Load() > 0 && now()%pollCycle >= pollWindow
}

func (d *descriptors) stopYielding() {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.yieldsUntil = 0
}

// nextWait returns how long the node may hold the waiter's next poll open. While descriptors are
// short, most waiters sleep here instead, and then poll briefly.
func (d *descriptors) nextWait(ctx context.Context, waiter any, most time.Duration) time.Duration {
	if d.mayPollLong(waiter) {
		return most
	}
	sleep(ctx, jitter(pollEvery))
	return shortWait
}

// mayPollLong is true if the waiter may occupy a connection while it waits.
func (d *descriptors) mayPollLong(waiter any) bool {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	each := d.waiters.Front()
	for i := 0; i < longPollsInAShortage && each != nil; i, each = i+1, each.Next() {
		if each.Value == waiter {
			return true
		}
	}
	return now() >= d.shortUntil
}
