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
	rightOfWayBeats      = 10 // or until a renewal is answered

	// Polls yield to starved requests, except for the first pollWindow of each pollCycle.
	pollCycle  = 6 * time.Second
	pollWindow = time.Second // a postponed poll asks again within this time
)

// descriptors knows the connections that a client can do without.
type descriptors struct {
	mutex      sync.Mutex
	tries      list.List // of *raceTry, under way
	orphans    []*raceTry
	waiters    list.List // of *Session and *observer, the oldest first
	shortUntil time.Duration
	quietUntil time.Duration

	starved atomic.Int32 // races that the polls make way for: see race.setStarved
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

// addOrphan lets a try go on after its race, and hangs up the oldest such try.
func (d *descriptors) addOrphan(t *raceTry) {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	if d.orphans = append(d.orphans, t); len(d.orphans) > maxOrphans {
		d.orphans[0].hangUp()
		d.orphans = d.orphans[1:]
	}
}

// beginShortage hangs up the long polls and the overdue tries. A waiter keeps its place.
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

// giveWay leaves all descriptors to the renewer for a while. Polls would take each that comes free.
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

// postponesPolls is true while a request is starved, except in a recurring window. Without that
// window, continuous load would keep a waiter from ever learning of its grant. All polls share it,
// so that starved requests have the remaining time to themselves, however many waiters there are.
func (d *descriptors) postponesPolls() bool {
	return d.starved.Load() > 0 && now()%pollCycle >= pollWindow
}

func (d *descriptors) stopGivingWay() {
	d.mutex.Lock()
	defer d.mutex.Unlock()
	d.quietUntil = 0
}

// nextWait says how long the node may keep the waiter's next request. While descriptors are short,
// most waiters sleep here instead.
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
