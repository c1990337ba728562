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
	maxOrphans           = 64
	rightOfWayBeats      = 10 // or until a renewal succeeds

	// While another request lacks a descriptor, polls run only in one pollWindow per pollCycle.
	pollCycle  = 6 * time.Second
	pollWindow = time.Second // a postponed poll retries within this time
)

// descriptors tracks the connections that can be closed when file descriptors run out.
type descriptors struct {
	mutex      sync.Mutex
	tries      list.List // the *raceTry of each attempt in flight
	orphans    []*raceTry
	waiters    list.List // each waiting *Session and *observer, oldest first
	shortUntil time.Duration
	quietUntil time.Duration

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

// addOrphan lets an attempt continue after its race. Above the limit, it cancels the oldest one.
func (d *descriptors) addOrphan(t *raceTry) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	if d.orphans = append(d.orphans, t); len(d.orphans) > maxOrphans {
		d.orphans[0].hangUp()
		d.orphans = d.orphans[1:]
	}
}

// beginShortage cancels long polls and overdue attempts. Waiters keep their places in the queues.
func (d *descriptors) beginShortage() {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	at := now()
	d.shortUntil = at + shortageLasts
	for each := d.tries.Front(); each != nil; each = each.Next() {
		if t := each.Value.(*raceTry); t.wait > shortWait || at >= t.overdueAt {
			t.hangUp()
		}
	}
}

// giveWay pauses all requests except renewals, so that the renewer can get a file descriptor.
func (d *descriptors) giveWay(until time.Duration) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.quietUntil = until
	for each := d.tries.Front(); each != nil; each = each.Next() {
		each.Value.(*raceTry).hangUp()
	}
}

func (d *descriptors) isShort() bool {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return now() < d.shortUntil
}

func (d *descriptors) isGivingWay() bool {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	return d.quietUntil != 0 && now() < d.quietUntil
}

// postponesPolls returns true while another request lacks a file descriptor, except in a recurring
// window. Without the window, a waiter might never learn of its grant under continuous load. All
// polls share one window, so other requests get the remaining time however many waiters there are.
func (d *descriptors) postponesPolls() bool {
	return d.starved.Load() > 0 && now()%pollCycle >= pollWindow
}

func (d *descriptors) stopGivingWay() {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.quietUntil = 0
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
