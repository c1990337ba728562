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
)

// terms are what a lease is opened with. Only holds with the same terms can use it in turn.
type terms struct{ ttl, minHold time.Duration }

// schedule has the times of a lease, by now().
type schedule struct {
	sent              time.Duration // of the try that last extended the lease
	renewAt, deadline time.Duration
	holdUntil         time.Duration // the end of the grant's maximum hold; 0: none
}

// lease knows until when its holds are certain. The renewer extends it, and so does each request.
type lease struct {
	terms
	cell       *cell
	id         string
	files      *tls.Config     // from before its opening
	forOneHold bool            // then it ends when one of its locks is taken away
	ctx        context.Context // ends with the lease
	cancel     context.CancelFunc

	mutex   sync.Mutex
	ended   error
	failure error // of its last renewal, unless it was extended since
	schedule
	tokens map[uint64]bool
	onEnd  func(why error) // of the grant; it runs under the mutex
}

func sessionPath(id string) string { return "/v1/sessions/" + id }

// openLease opens a lease for one hold if adopt is set. If the caller gives up, adopt gets the lease
// that was opened nevertheless, whose cell is not confirmed yet.
func openLease(ctx context.Context, c *cell, t terms, adopt func(*lease)) (*lease, error) {
	files := c.pool.credentials.current()
	start := func(got *answer) *lease {
		l := &lease{terms: t, cell: c, id: got.Session, files: files, forOneHold: adopt != nil,
			tokens: map[uint64]bool{}}
		l.ctx, l.cancel = context.WithCancel(c.ctx)
		l.extend(got)
		c.renewer.add(l)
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
	return l.cell.confirm(ctx, cellOfSession(l.id))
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

// deleteUnused tries only briefly. The lease is empty, and would expire by itself.
func deleteUnused(c *cell, session string, ttl time.Duration) {
	if session == "" || c.checkID(cellOfSession(session)) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, closeWithin)
	defer cancel()
	_, _ = c.askInTurn(ctx,
		request{method: http.MethodDelete, path: sessionPath(session), ttl: ttl})
}

// err is nil while the lease is certain.
func (l *lease) err() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.errLocked(now())
}

// scheduleAt ends the lease if its time is over.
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
		l.endLocked(because(ErrLost, because(errDeadline, l.failure)))
	}
	return l.ended
}

func (l *lease) noteFailure(err error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.failure = err
}

// end stops the renewals for good. It sends nothing.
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

// attach ties a grant to the lease. The lease then also ends at the grant's maximum hold.
func (l *lease) attach(maxHold time.Duration, onEnd func(why error)) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.onEnd = onEnd; l.ended != nil {
		onEnd(l.ended)
	} else if maxHold > 0 {
		l.holdUntil = now() + maxHold
	}
}

// detach undoes attach. It fails if the grant was lost before.
func (l *lease) detach() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	err := l.errLocked(now())
	l.holdUntil, l.onEnd = 0, nil
	return err
}

func (l *lease) holds(token uint64) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.errLocked(now()) == nil && l.tokens[token]
}

// knows is true if the program was given the token, even if the lease has ended since.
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

// knownTokens is read before a request: its answer can't know of a grant that came later.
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

// post sends a request, which also renews the lease. "queued" is an answer, not an error.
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

// apply takes the cell's answer. It fails for a refusal, and if the lease has ended.
func (l *lease) apply(known []uint64, got *answer) error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	switch {
	case l.errLocked(now()) != nil: // a late answer revives nothing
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
	l.sent, l.deadline, l.renewAt, l.failure = got.sent, got.deadline(), got.sent+l.ttl/3, nil
	if l.ttl >= time.Minute { // G11: a later renewal would need the cell's disks
		l.renewAt = got.sent + shorter(l.ttl/5, 48*time.Second)
	}
}

func (l *lease) dropMissing(known []uint64, got *answer) {
	if got.HoldCount > len(got.Holds) {
		return // the list is cut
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
			cause := fmt.Errorf("token %d was taken away by a forced release", token)
			l.endLocked(because(ErrLost, cause))
		}
	}
}
