package holdfast

import (
	"sort"
	"sync"
	"time"
)

const (
	// Timers stop while the machine is suspended, so check the clock at least this often.
	scanAtLeastEvery = 250 * time.Millisecond
	scanAtMostEvery  = 5 * time.Millisecond
	// A scan this late means that the process was paused, so responses may be waiting unread.
	stall             = 50 * time.Millisecond
	catchUpAfterStall = 20 * time.Millisecond

	maxBatch         = 1000
	batchesAtOnce    = 4
	singlesAtOnce    = 64
	singlesInSilence = 4
)

// renewer renews all leases of a client, and ends each at its deadline. This file decides when an
// attempt starts, and for which leases; renewal.go sends it.
type renewer struct {
	cell *cell
	pool pool

	mutex      sync.Mutex
	entries    []*entry
	due        []*entry // the leases due at the last scan, sorted by rank
	nearlyDue  []*entry // added to batches, to align the leases' renewal times
	attempts   map[*renewal]bool
	routes     map[target]route
	connected  target // the last address to respond, until it fails or is overdue
	timer      funcTimer
	scannedAt  time.Duration
	scanAt     time.Duration // the next scan, or 0 if the timer is stopped
	hasStalled bool          // the last scan found that the process had been paused
	sentAt     time.Duration
	answeredAt time.Duration
	silent     bool // an attempt failed or is overdue, with no response since it was sent
}

// entry is the renewer's view of a lease.
type entry struct {
	lease *lease
	schedule
	attempts  int      // attempts since the lease was last extended
	latest    *renewal // the latest such attempt, or nil
	notBefore time.Duration
}

func newRenewer(c *cell, credentials *credentials) *renewer {
	r := &renewer{cell: c, pool: pool{credentials: credentials, checkID: c.checkID, hint: &c.hint},
		attempts: map[*renewal]bool{}, routes: map[target]route{}}
	r.timer = afterFunc(time.Hour, r.scan)
	r.timer.Stop()
	return r
}

// refresh copies the lease's schedule, and returns false if the lease has ended.
func (e *entry) refresh(at time.Duration) bool {
	fresh, isAlive := e.lease.scheduleAt(at)
	if fresh.sent != e.sent {
		e.attempts, e.latest = 0, nil
	}
	e.schedule = fresh
	return isAlive
}

func (e *entry) lastTarget() target {
	if e.latest == nil {
		return target{}
	}
	return e.latest.target
}

func (e *entry) isNearlyDue(at time.Duration) bool {
	return at >= e.notBefore && at >= (e.sent+e.renewAt)/2
}

// rank orders leases by deadline. Each attempt lowers a lease's priority, so that failing leases
// don't delay the others.
func (e *entry) rank() time.Duration {
	return e.deadline + time.Duration(e.attempts)*attemptTimeout(e.lease.ttl)
}

func (r *renewer) add(l *lease) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	e := &entry{lease: l}
	e.refresh(now())
	r.entries = append(r.entries, e)
	if r.sentAt == 0 || now()-r.sentAt > idleTimeout {
		r.probe(r.cell.choose(target{}), e, true) // connect now, while a descriptor is available
	}
	r.scanByLocked(e.renewAt)
}

// moveTo sends the next renewals to t, and connects now, so that they needn't wait for a handshake.
func (r *renewer) moveTo(t target) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.connected == t {
		return
	}
	if r.connected = (target{}); len(r.entries) > 0 {
		r.probe(t, r.entries[0], true)
	}
}

func (r *renewer) scanBy(at time.Duration) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.scanByLocked(at)
}

func (r *renewer) scanByLocked(at time.Duration) {
	if at = shorter(at, now()+scanAtLeastEvery); at < r.scannedAt+scanAtMostEvery {
		at = r.scannedAt + scanAtMostEvery
	}
	if r.scanAt == 0 || at < r.scanAt {
		r.scanAt = at
		r.timer.Reset(at - now())
	}
}

func (r *renewer) scan() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	at := now()
	r.hasStalled = !r.hasStalled && len(r.attempts) > 0 && at > r.scanAt+stall
	if r.scannedAt, r.scanAt = at, 0; r.hasStalled {
		r.scanByLocked(at + catchUpAfterStall)
		return
	}
	next := at + scanAtLeastEvery
	wakeAt := func(then time.Duration) {
		if then > at {
			next = shorter(next, then)
		}
	}
	for t := range r.attempts {
		if wakeAt(t.currentUntil); at >= t.currentUntil {
			r.retire(t, at)
		}
	}
	alive, isOverdue := r.entries[:0], false
	var atRisk []string
	r.due, r.nearlyDue = nil, r.nearlyDue[:0]
	for i, e := range r.entries {
		if r.entries[i] = nil; !e.refresh(at) {
			continue
		}
		alive = append(alive, e)
		wakeAt(e.deadline)
		wakeAt(e.holdUntil)
		wakeAt(e.renewAt)
		wakeAt(e.notBefore)
		isLate := at >= e.renewAt+2*attemptTimeout(e.lease.ttl)
		isOverdue = isOverdue || isLate
		if isLate || e.attempts > 1 { // a lease that joined a failing batch will be late too
			if lock := e.lease.attachedLock(); lock != "" {
				atRisk = append(atRisk, lock)
			}
		}
		if r.reliesOnPolls(e, at) {
			wakeAt(e.pollOverdueAt)
		} else if until := r.recoveryDelayEnd(e); at < until {
			wakeAt(until)
		} else if at >= e.renewAt && at >= e.notBefore {
			r.due = append(r.due, e)
		} else if e.isNearlyDue(at) {
			r.nearlyDue = append(r.nearlyDue, e)
		}
	}
	if isOverdue {
		r.cell.log.overdue(atRisk, r.cell.describeOutage())
	}
	if r.entries = alive; len(r.entries) > 0 || len(r.attempts) > 0 {
		r.scanByLocked(next)
	}
	sort.Slice(r.due, func(i, j int) bool { return r.due[i].rank() < r.due[j].rank() })
	r.startDue()
}

// reliesOnPolls reports whether a waiter's renewal needn't be retried yet: its polls extend the
// lease, but the renewer gets no responses, probably because handshakes are slow.
func (r *renewer) reliesOnPolls(e *entry, at time.Duration) bool {
	return at < e.pollOverdueAt && e.latest != nil && e.latest.usesTLS() &&
		time.Duration(r.pool.answeredAt.Load()) < e.sent
}

// recoveryDelayEnd returns the time before which the lease's renewal isn't retried, because the
// cell is slow after an outage. No lease waits near its deadline.
func (r *renewer) recoveryDelayEnd(e *entry) time.Duration {
	if e.latest == nil || e.latest.isUnconnected || !e.lease.isReplaceable() {
		return 0
	}
	return shorter(e.latest.sent+r.cell.delay.recoveryDelay(e.latest.target, e.lease.ttl),
		e.deadline-hurryWithinTimeouts*attemptTimeout(e.lease.ttl))
}

func (r *renewer) startDue() {
	for at := now(); len(r.due) > 0; {
		first := r.due[0]
		if !first.refresh(at) || at < first.renewAt || at < first.notBefore {
			r.due = r.due[1:]
			continue
		}
		t := &renewal{target: r.choose(first.lastTarget()), pool: &r.pool, entries: []*entry{first}}
		if first.attempts == 0 && r.connected == (target{}) && t.usesTLS() {
			r.borrowConnection(t)
		}
		if t.isBatch = !r.routes[t.target].singles; !r.hasRoom(t, at) {
			return
		}
		if r.due = r.due[1:]; t.isBatch {
			t.takeAlong(r.due, at)
			t.takeAlong(r.nearlyDue, at)
		} else {
			r.probeForBatches(t)
		}
		r.start(t)
	}
}

// choose prefers the connected address, because a handshake may be slow in a busy process.
func (r *renewer) choose(missed target) target {
	for _, each := range r.cell.targets(nil) {
		if each == r.connected && each != missed {
			return each
		}
	}
	return r.cell.choose(missed)
}

// borrowConnection sends the attempt on an idle TLS connection of the other requests, if they have
// one. After an outage, a handshake can take longer than the TTL. Retries don't borrow, because the
// idle connections may all be dead.
func (r *renewer) borrowConnection(t *renewal) {
	for _, each := range r.cell.targets([]target{t.target}) {
		if each.usesTLS() && r.cell.pool.hasIdle(each) {
			t.target, t.pool = each, &r.cell.pool
			return
		}
	}
}

func (r *renewer) noteMiss(t *renewal) {
	r.silent = r.silent || r.answeredAt < t.sent
	if r.connected == t.target {
		r.connected = target{}
	}
}

// hasRoom limits the concurrent attempts, and so the new connections. Overdue attempts don't count:
// behind a load balancer, those at one hung node would soon exhaust the limit.
func (r *renewer) hasRoom(next *renewal, at time.Duration) bool {
	room := singlesAtOnce
	switch {
	case next.isBatch && r.silent:
		room = 1
	case next.isBatch:
		room = batchesAtOnce
	case r.silent:
		room = singlesInSilence
	}
	freeAt := at + scanAtLeastEvery
	for t := range r.attempts {
		// Count only the attempts that are younger than the next lease's attempt timeout. A lease
		// with a short TTL can't wait for the longer timeout of another lease's attempt.
		until := shorter(t.currentUntil, t.sent+attemptTimeout(next.entries[0].lease.ttl))
		if !t.isProbe && at < until {
			room, freeAt = room-1, shorter(freeAt, until)
		}
	}
	if room <= 0 {
		r.scanByLocked(freeAt)
	}
	return room > 0
}

// takeAlong adds due and nearly due leases to the batch. It adds only those with a TTL similar to
// the first lease's, because a large batch may be too slow for a short TTL.
func (t *renewal) takeAlong(entries []*entry, at time.Duration) {
	first := attemptTimeout(t.entries[0].lease.ttl)
	for _, e := range entries {
		if len(t.entries) == maxBatch {
			return
		}
		own := attemptTimeout(e.lease.ttl)
		if own <= 4*first && first <= 4*own && e.refresh(at) && e.isNearlyDue(at) {
			t.entries = append(t.entries, e)
		}
	}
}
