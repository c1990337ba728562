package holdfast

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	longestDelay = 8 * time.Second
	// How long after a failed attempt other requests inherit its delay. It exceeds longestDelay.
	delayLasts = 10 * time.Second
	// A lease with a short TTL can expire in a normal failover, which must not delay the retries.
	usualFailover = time.Second
	// A call's delay ends before its time limit, by this much for each address of a majority,
	// because the others may be hung. It is then at most lastAttemptsEvery.
	lastAttemptTakes  = time.Second
	lastAttemptsEvery = 600 * time.Millisecond
	// For recoveryLasts after a delay last took effect, a retry over TLS waits for a multiple of the
	// latest response time, up to a multiple of the attempt timeout.
	recoveryLasts         = time.Minute
	recoveryResponseTimes = 4
	recoveryTimeouts      = 5
)

// outageDelay is the longest retry delay of a client's requests since the cell last responded.
// Requests inherit it. Otherwise a loop that starts new requests, as Lead does, would reset it.
type outageDelay struct {
	delayedAt    atomic.Int64 // when a delay last took effect
	responseTime atomic.Int64 // of the latest response; it counts for delayLasts
	respondedAt  atomic.Int64

	mutex    sync.Mutex
	delay    time.Duration
	raisedAt time.Duration
	ended    chan struct{} // closed when all delays end; nil unless a request waits for that
}

// raise returns the longer of the given and the shared delay, and makes it the shared one.
func (o *outageDelay) raise(delay time.Duration) (_ time.Duration, ended <-chan struct{}) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if now() < o.raisedAt+delayLasts {
		delay = longer(delay, o.delay)
	}
	if o.delay, o.raisedAt = delay, now(); o.ended == nil {
		o.ended = make(chan struct{})
	}
	return delay, o.ended
}

// noteAnswer ends the requests' current delays only after a timely response, because their retries
// would slow down an overloaded cell further. It ignores the response time of a long poll, which
// the node may have held for any part of the wait.
func (o *outageDelay) noteAnswer(sent, wait time.Duration, isTimely bool) {
	if wait <= shortWait {
		at := now()
		o.responseTime.Store(int64(at - sent - wait))
		o.respondedAt.Store(int64(at))
	}
	o.reset(isTimely)
}

func (o *outageDelay) endAll() { o.reset(true) }

// reset clears the shared delay, and optionally ends the requests' current delays.
func (o *outageDelay) reset(endsCurrent bool) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.delay = 0; endsCurrent && o.ended != nil {
		close(o.ended)
		o.ended = nil
	}
}

// isRecent reports whether the cell may still be recovering, and can't spare a handshake.
func (o *outageDelay) isRecent() bool { return isWithin(&o.delayedAt, delayLasts) }

// isWithin reports whether an event has happened in the last d.
func isWithin(event *atomic.Int64, d time.Duration) bool {
	at := time.Duration(event.Load())
	return at != 0 && now() < at+d
}

// recoveryDelay returns how long the retry of an attempt at t waits for a cell that is slow after
// an outage, or 0. If every attempt is overdue, the handshakes of the first retries alone can keep
// the cell that slow.
func (o *outageDelay) recoveryDelay(t target, ttl time.Duration) time.Duration {
	delay, timeout := recoveryResponseTimes*time.Duration(o.responseTime.Load()), attemptTimeout(ttl)
	if delay <= timeout || !t.usesTLS() || !isWithin(&o.delayedAt, recoveryLasts) ||
		!isWithin(&o.respondedAt, delayLasts) {
		return 0
	}
	return shorter(delay, recoveryTimeouts*timeout)
}

// backoff slows down the retries of one request in an outage. Each retry may cost a node a TLS
// handshake, and the handshakes of many clients would keep the cell from recovering.
type backoff struct {
	delay time.Duration
	until time.Duration   // no attempt starts before this time
	ended <-chan struct{} // from outageDelay.raise; nil while delay is 0
}

// backOff doubles the delay after an attempt that is overdue or has failed. The delay takes effect
// once it exceeds the attempt timeout, so the first retries, which a failover needs, don't wait.
func (r *race) backOff(t *attempt, isOverdue bool) {
	if t.isHinted || r.frees != nil && now() < r.frees.currentDeadline() {
		return
	}
	timeout, least := attemptTimeout(r.ttl), firstPause
	if isOverdue {
		least = timeout / 8
	}
	if r.frees != nil { // the expired lease's renewals have been failing for over half its TTL
		least = longer(least, r.ttl/2-usualFailover)
	}
	b := &r.backoff
	isFirstRetry := b.delay == 0 && r.frees == nil
	b.delay, b.ended = r.cell.delay.raise(shorter(longer(2*b.delay, least), longestDelay))
	// An inherited delay may be from an outage that has ended, so the first retry neither waits for
	// it nor doubles it. Otherwise each new request would double the shared delay at once.
	if isFirstRetry {
		b.delay = least
	}
	if b.delay > timeout {
		r.cell.delay.delayedAt.Store(int64(now()))
		b.until = t.sent + jitter(b.delay)
	}
	if delay := r.cell.delay.recoveryDelay(t.target, r.ttl); delay > 0 {
		b.until = longer(b.until, shorter(now(), t.sent+t.wait)+delay)
	}
	if limit, isLimited := r.caller.Deadline(); isLimited && b.until != 0 {
		endsAt, majority := now()+timeUntil(limit), time.Duration(len(r.cell.targets(nil))/2+1)
		soon := t.sent + shorter(lastAttemptsEvery, (endsAt-t.sent)/2)
		b.until = shorter(b.until, longer(endsAt-majority*lastAttemptTakes, soon))
	}
}

// end starts over. The jitter keeps all requests from retrying at once.
func (b *backoff) end(ttl time.Duration) {
	*b = backoff{until: shorter(b.until, now()+jitter(attemptTimeout(ttl)))}
}

// isUnconnected reports whether an attempt failed before it had a connection, as when that is
// refused. Such an attempt costs no node anything.
func isUnconnected(err error) bool {
	var network *net.OpError
	return errors.As(err, &network) && network.Op == "dial"
}
