package holdfast

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

var (
	errDeadline = errors.New("the lease was not renewed before the deadline")
	errMaxHold  = errors.New("it reached its maximum hold time")
	errForced   = errors.New("taken away by a forced release")
)

// terms are the parameters of a lease. A session is reused only for a lock with the same terms.
type terms struct{ ttl, minHold time.Duration }

// schedule holds the times of a lease, on the clock of now().
type schedule struct {
	sent              time.Duration // send time of the attempt that last extended the lease
	renewAt, deadline time.Duration
	holdUntil         time.Duration // when the grant's maximum hold time ends, or 0 without one
}

// lease tracks the deadline until which its locks are certainly held. Each request extends it.
type lease struct {
	terms
	cell       *cell
	id         string
	number     string          // the lease's own ID, which a put needs for an ephemeral key
	files      *tls.Config     // those of the stream that opened the lease; nil without TLS
	forOneHold bool            // the lease ends if one of its locks is force-released
	ctx        context.Context // cancelled when the lease ends
	cancel     context.CancelFunc

	mutex   sync.Mutex
	ended   error
	failure error // the last renewal's error, cleared when the lease is extended
	schedule
	tokens map[uint64]bool
	lock   string          // the grant's first lock, or empty without a grant
	onEnd  func(why error) // the grant's callback, which runs under the mutex
}

func sessionPath(id string) string { return "/v1/sessions/" + id }

// openLease opens a lease. If adopt is set, the lease serves one grant at a time. If the caller
// gives up but the lease opens anyway, adopt receives the lease, and must still confirm its cell.
func openLease(ctx context.Context, c *cell, t terms, adopt func(*lease)) (*lease, error) {
	start := func(got *answer) *lease {
		l := &lease{terms: t, cell: c, id: got.Session, files: got.stream.files, forOneHold: adopt != nil,
			number: got.Lease, tokens: map[uint64]bool{}}
		l.ctx, l.cancel = context.WithCancel(c.ctx)
		l.extend(got)
		c.renewer.schedule(l, 0)
		return l
	}
	r := request{
		method: http.MethodPost, path: "/v1/sessions", ttl: t.ttl,
		body: fields{
			"ttlMs": t.ttl.Milliseconds(), "minHoldMs": t.minHold.Milliseconds(), "owner": c.owner},
		check:  func(got *answer) error { return checkOpening(c, got) },
		unused: func(got *answer) { deleteUnused(c, got.Session, t.ttl) },
	}
	if adopt != nil {
		r.late = func(got *answer) { adopt(start(got)) }
	}
	got, err := c.askOrGiveUp(ctx, r)
	if err != nil {
		return nil, err
	}
	l := start(got)
	if err = l.confirmCell(ctx); err == nil {
		return l, nil
	}
	if adopt != nil && ctx.Err() != nil {
		adopt(l)
	} else {
		l.closeUnused()
	}
	return nil, err
}

func (l *lease) confirmCell(ctx context.Context) error {
	err := l.cell.confirm(ctx, cellOfSession(l.id), l.cell.main)
	if err == nil {
		l.cell.noteOwnLease(l.number)
	}
	return err
}

func (l *lease) closeUnused() {
	l.end(ErrClosed)
	go deleteUnused(l.cell, l.id, l.ttl)
}

func checkOpening(c *cell, got *answer) error {
	if got.Error != nil {
		return nil
	}
	if now() >= got.deadline() {
		return errors.New("opening the lease took longer than its TTL")
	}
	return c.checkID(cellOfSession(got.Session))
}

// deleteUnused closes an unused session, best effort: it holds no lock, and expires anyway.
func deleteUnused(c *cell, session string, ttl time.Duration) {
	if session == "" || c.checkID(cellOfSession(session)) != nil {
		return
	}
	ctx, cancel := withTimeout(c.ctx, closeWithin)
	defer cancel()
	_, _ = c.askInTurn(ctx,
		request{method: http.MethodDelete, path: sessionPath(session), ttl: ttl})
}

// err returns nil while the lease is certainly valid, and otherwise why it ended.
func (l *lease) err() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.errLocked(now())
}

// scheduleAt returns the lease's times, and ends the lease if a deadline has passed.
func (l *lease) scheduleAt(at time.Duration) (_ schedule, isAlive bool) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.schedule, l.errLocked(at) == nil
}

func (l *lease) errLocked(at time.Duration) error {
	if l.ended == nil && l.holdUntil != 0 && at >= l.holdUntil {
		l.endLocked(because(ErrLost, errMaxHold))
	}
	if l.ended == nil && at >= l.deadline {
		cause := l.failure
		if cause == nil { // no renewal has had a stream
			cause = l.cell.lastFailure()
		}
		l.endLocked(because(ErrLost, l.cell.explain(errDeadline, cause)))
	}
	return l.ended
}

func (l *lease) noteFailure(err error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.failure = err
}

func (l *lease) lastFailure() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.failure
}

// end marks the lease as ended, which stops its renewals permanently. It sends no request.
func (l *lease) end(why error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.endLocked(why)
}

func (l *lease) endLocked(why error) {
	if l.ended == nil {
		l.ended = why
		l.cancel()
		if l.onEnd != nil {
			l.onEnd(why)
		}
	}
}

// attach ties a grant to the lease, which then also ends after the grant's maximum hold time.
func (l *lease) attach(lock string, maxHold time.Duration, onEnd func(why error)) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.lock, l.onEnd = lock, onEnd; l.ended != nil {
		onEnd(l.ended)
	} else if maxHold > 0 {
		l.holdUntil = now() + maxHold
	}
}

// detach undoes attach. It returns an error if the grant was already lost.
func (l *lease) detach() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	err := l.errLocked(now())
	l.holdUntil, l.lock, l.onEnd = 0, "", nil
	return err
}

// attachedLock returns the name of the grant's first lock, or an empty string without a grant.
func (l *lease) attachedLock() string {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.lock
}

func (l *lease) holds(token uint64) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.errLocked(now()) == nil && l.tokens[token]
}

// knows reports whether the token was returned to the application, even if the lease has ended.
func (l *lease) knows(token uint64) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.tokens[token]
}

func (l *lease) setHeld(holds []hold, held bool) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for _, h := range holds {
		if held {
			l.tokens[h.Token] = true
		} else {
			delete(l.tokens, h.Token)
		}
	}
}

// knownTokens returns the held tokens, to compare with a response's list of holds. Call it before
// sending the request: a later grant may be missing from that list without having been lost.
func (l *lease) knownTokens() (known []uint64) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for token := range l.tokens {
		known = append(known, token)
	}
	return known
}

func (l *lease) request(route string, body any) request {
	return request{method: http.MethodPost, path: sessionPath(l.id) + route, body: body, ttl: l.ttl}
}

// post sends a request, which also renews the lease. "queued" doesn't count as an error.
func (l *lease) post(ctx context.Context, r request) (*answer, error) {
	known := l.knownTokens()
	got, err := l.cell.ask(ctx, l.ctx, r)
	if err == nil {
		return got, l.apply(known, got)
	}
	if ended := l.err(); ended != nil {
		return nil, ended
	}
	return nil, err
}

// apply updates the lease from a response. It fails for a rejection, or if the lease has ended.
func (l *lease) apply(known []uint64, got *answer) error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	switch {
	case l.errLocked(now()) != nil: // a late response must not revive an ended lease
	case got.Error == nil || got.Error.Code == "queued":
		l.extend(got)
		l.dropMissing(known, got)
	case got.Error.Code == "leaseNotFound":
		l.endLocked(because(ErrLost, got.Error))
	default:
		return got.Error
	}
	return l.ended
}

func (l *lease) extend(got *answer) {
	if got.deadline() <= l.deadline {
		return
	}
	l.sent, l.deadline, l.renewAt, l.failure = got.sent, got.deadline(), got.sent+l.renewEvery(), nil
}

func (l *lease) renewEvery() time.Duration {
	// G11: renew before the leader checkpoints a long lease (L5). A later renewal would have to
	// cancel the checkpoint, which takes a disk write.
	if l.ttl >= time.Minute {
		return shorter(l.ttl/5, 48*time.Second)
	}
	return l.ttl / 3
}

func (l *lease) dropMissing(known []uint64, got *answer) {
	if got.HoldCount > len(got.Holds) {
		// In a truncated list of holds, a missing token doesn't show that its lock was lost.
		return
	}
	listed := map[uint64]bool{}
	for _, h := range got.Holds {
		listed[h.Token] = true
	}
	for _, token := range known {
		if listed[token] || !l.tokens[token] {
			continue
		}
		delete(l.tokens, token)
		if l.forOneHold {
			cause := fmt.Errorf("token %d was %w", token, errForced)
			l.endLocked(because(ErrLost, cause))
		}
	}
}
