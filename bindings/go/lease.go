package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	// Timers stand still while the machine sleeps, so a lease looks at the clock this often.
	watchEvery = 250 * time.Millisecond
)

var (
	errDeadline = errors.New("no renewal was answered before the deadline")
	errMaxHold  = errors.New("the maximum hold is over")
)

// terms are what a lease is opened with. Only holds with the same terms can use it in turn.
type terms struct{ ttl, minHold time.Duration }

// lease renews itself, and knows until when its holds are certain.
type lease struct {
	terms
	cell       *cell
	path       string
	forOneHold bool            // then it ends when one of its locks is taken away
	ctx        context.Context // ends with the lease
	cancel     context.CancelFunc

	mutex     sync.Mutex
	ended     error
	deadline  time.Duration
	renewAt   time.Duration
	renewing  bool
	timer     *time.Timer
	tokens    map[uint64]bool
	holdUntil time.Duration   // the end of the grant's maximum hold; 0: none
	onEnd     func(why error) // of the grant; it runs under the mutex
}

func openLease(ctx context.Context, c *cell, t terms, forOneHold bool) (*lease, error) {
	got, err := c.askOrGiveUp(ctx, request{
		method: http.MethodPost, path: "/v1/sessions", ttl: t.ttl,
		body: fields{
			"ttlMs": t.ttl.Milliseconds(), "minHoldMs": t.minHold.Milliseconds(), "owner": c.owner},
		check:  func(got *answer) error { return checkOpening(c, got) },
		unused: func(got *answer) { deleteUnused(c, got, t.ttl) },
	})
	if err != nil {
		return nil, err
	}
	l := &lease{terms: t, cell: c, path: "/v1/sessions/" + got.Session, forOneHold: forOneHold,
		tokens: map[uint64]bool{}}
	l.ctx, l.cancel = context.WithCancel(c.ctx)
	l.mutex.Lock()
	l.extend(got)
	l.timer = time.AfterFunc(0, l.watch)
	l.mutex.Unlock()
	if err := c.confirm(ctx, got.cellID()); err != nil {
		l.end(ErrClosed)
		go deleteUnused(c, got, t.ttl)
		return nil, err
	}
	return l, nil
}

func checkOpening(c *cell, got *answer) error {
	if got.Error != nil {
		return nil
	}
	if now() >= got.deadline() {
		return errors.New("the answer took longer than the TTL allows")
	}
	return c.checkID(got.cellID())
}

// deleteUnused tries only briefly. The lease is empty, and would expire by itself.
func deleteUnused(c *cell, opened *answer, ttl time.Duration) {
	if opened.Session == "" || c.checkID(opened.cellID()) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, closeWithin)
	defer cancel()
	_, _ = c.askInTurn(ctx,
		request{method: http.MethodDelete, path: "/v1/sessions/" + opened.Session, ttl: ttl})
}

// err is nil while the lease is certain.
func (l *lease) err() error {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.errLocked()
}

func (l *lease) errLocked() error {
	if l.ended == nil && l.holdUntil != 0 && now() >= l.holdUntil {
		l.endLocked(because(ErrLost, errMaxHold))
	}
	if l.ended == nil && now() >= l.deadline {
		l.endLocked(because(ErrLost, because(errDeadline, l.cell.lastFailure())))
	}
	return l.ended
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
		l.timer.Stop()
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
	err := l.errLocked()
	l.holdUntil, l.onEnd = 0, nil
	return err
}

func (l *lease) holds(token uint64) bool {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.errLocked() == nil && l.tokens[token]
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

func (l *lease) watch() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.errLocked() != nil {
		return
	}
	if !l.renewing && now() >= l.renewAt {
		l.renewing = true
		go l.renew()
	}
	wake := shorter(l.deadline-now(), shorter(watchEvery, l.ttl/20))
	if !l.renewing {
		wake = shorter(wake, l.renewAt-now())
	}
	l.timer.Reset(wake)
}

func (l *lease) renew() {
	warn := func() { l.cell.log.overdue(l.cell.lastFailure()) }
	defer time.AfterFunc(shorter(l.ttl/10, time.Second), warn).Stop()
	_, _ = l.post(l.ctx, "/renew", fields{}, 0) // if it fails, the lease has ended
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.renewing = false
}

// checkRenewal goes on after a refusal: another node, or a renewed certificate, may do better.
func checkRenewal(got *answer) error {
	if got.Error != nil && got.Error.Code != "leaseNotFound" {
		return got.Error
	}
	return nil
}

// post sends a request, which also renews the lease. "queued" is an answer, not an error.
func (l *lease) post(
	ctx context.Context, route string, body fields, wait time.Duration,
) (*answer, error) {
	// An answer can't know of a grant that came after its request.
	var known []uint64
	l.mutex.Lock()
	for token := range l.tokens {
		known = append(known, token)
	}
	l.mutex.Unlock()

	r := request{method: http.MethodPost, path: l.path + route, body: body, ttl: l.ttl, wait: wait}
	if route == "/renew" {
		r.check = checkRenewal
	}
	ctx, cancel := untilEither(ctx, l.ctx)
	defer cancel()
	got, err := l.cell.ask(ctx, r)

	l.mutex.Lock()
	defer l.mutex.Unlock()
	switch {
	case l.errLocked() != nil: // a late answer revives nothing
	case err != nil:
		return nil, err
	case got.Error == nil || got.Error.Code == "queued":
		l.extend(got)
		l.dropMissing(known, got)
	case got.Error.Code == "leaseNotFound":
		l.endLocked(because(ErrLost, got.Error))
	default:
		return nil, got.Error
	}
	return got, l.ended
}

func (l *lease) extend(got *answer) {
	if got.deadline() <= l.deadline {
		return
	}
	l.deadline, l.renewAt = got.deadline(), got.sent+l.ttl/3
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
			l.endLocked(because(ErrLost, fmt.Errorf("the cell has taken token %d away", token)))
		}
	}
}

// untilEither gives a child of ctx that also ends with other.
func untilEither(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-other.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
