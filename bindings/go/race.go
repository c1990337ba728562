package holdfast

import (
	"context"
	"errors"
	"time"
)

// If a caller gives up sooner than this, that says nothing about the node.
const shortestSilence = 20 * time.Millisecond

// race sends overlapping tries of one request. An overdue try goes on: a slow answer may be the
// only one.
type race struct {
	request
	cell     *cell
	over     chan struct{}
	outcomes chan outcome
	failures map[target]error
	underWay map[*raceTry]bool
	count    int
	doubted  int
	last     target
	current  *raceTry // the last try, until it fails or is overdue
	nextAt   time.Duration
}

type raceTry struct {
	target
	sent, wait, overdueAt time.Duration
	hangUp                context.CancelFunc
}

type outcome struct {
	try    *raceTry
	answer *answer
	err    error
	hungUp bool
}

// race returns the first answer, or fails when one of the two contexts ends.
func (c *cell) race(ctx, other context.Context, asked request) (*answer, error) {
	r := &race{request: asked, cell: c, over: make(chan struct{}), outcomes: make(chan outcome),
		failures: map[target]error{}, underWay: map[*raceTry]bool{}}
	defer close(r.over)
	defer r.leaveOrphans()
	for ctx.Err() == nil && other.Err() == nil {
		if now() >= r.nextAt {
			r.tryNext()
		}
		timer := time.NewTimer(r.nextAt - now())
		select {
		case <-ctx.Done():
			timer.Stop()
		case <-other.Done():
			timer.Stop()
		case <-timer.C:
		case got := <-r.outcomes:
			timer.Stop()
			if got.err == nil && got.answer.Error != nil && r.doubts(got.answer.Error) {
				got.err = got.answer.Error
				c.pool.closeIdle()
			}
			if delete(r.underWay, got.try); got.err == nil {
				c.budget.noteAnswer(got.try == r.current)
				c.noteAnswer(got.try.target, got.answer.ValidForMs > 0)
				return got.answer, nil
			}
			r.noteFailure(got)
			if refusal := r.refusedEverywhere(); refusal != nil && r.givesUp && !r.takeChance() {
				return nil, because(ErrUnavailable, refusal)
			}
		}
	}
	// Else calls with short deadlines would all begin and end at the same silent node.
	t := r.current
	if t != nil && now() > t.sent+t.wait+shortestSilence && c.budget.noteOverdue(t.sent) {
		c.noteOverdue(&c.pool, t.target, t.sent)
	}
	if ctx.Err() == nil {
		ctx = other
	}
	return nil, because(ctx.Err(), c.lastFailure())
}

// A refusal may be a stranger's, so each address and a balancer get some chances first.
func (r *race) takeChance() bool {
	r.doubted++
	return r.cell.named != "" && r.doubted <= len(r.cell.targets(nil))+3
}

func (r *race) doubts(refusal *Error) bool {
	return (refusal.Code == "unknownHost" || refusal.Code == "unauthenticated" ||
		refusal.Code == "permissionDenied" && r.unused != nil) && r.takeChance()
}

func (r *race) tryNext() {
	c := r.cell
	if r.current != nil {
		c.noteOverdue(&c.pool, r.current.target, r.current.sent)
		r.current = nil
	}
	if c.descriptors.isGivingWay() || !c.budget.take(r.count == 0) {
		r.nextAt = now() + jitter(beat(r.ttl))
		return
	}
	t, patience := &raceTry{target: c.choose(r.last), sent: now(), wait: r.wait}, beat(r.ttl)
	if r.count > 0 {
		t.wait, patience = shorter(r.wait, shortWait), jitter(patience)
	}
	t.overdueAt = t.sent + t.wait + patience
	var ctx context.Context
	ctx, t.hangUp = context.WithTimeout(c.ctx, tryWithin)
	r.count, r.last, r.current, r.nextAt = r.count+1, t.target, t, t.overdueAt
	r.underWay[t] = true
	go r.send(ctx, t)
}

func (r *race) send(ctx context.Context, t *raceTry) {
	defer t.hangUp()
	c, asked := r.cell, r.request
	if t.wait > 0 {
		asked = asked.withWait(t.wait)
	}
	leave := c.descriptors.enter(&c.descriptors.tries, t)
	got, err := c.pool.try(ctx, t.target, asked)
	// Also after a failed check, because only a foreign cell's error closes the connection.
	if got != nil && r.needsOrigin && got.origin == "" {
		var originErr error
		if got.origin, originErr = c.askForOrigin(ctx, t.target); originErr != nil {
			err = originErr
		}
	}
	leave()
	counts := false
	select {
	case r.outcomes <- outcome{t, got, err, isHungUp(ctx)}:
		counts = err == nil
	case <-r.over:
	}
	if !counts && got != nil && r.unused != nil {
		r.unused(got)
	}
}

func (r *race) noteFailure(got outcome) {
	if !got.hungUp {
		r.failures[got.try.target] = got.err
		r.cell.noteFailure(&r.cell.pool, got.try.target, got.err, got.try == r.current)
	}
	if got.try == r.current {
		r.current, r.nextAt = nil, now()+pause(r.count-1, r.ttl)
	}
}

// refusedEverywhere gives a TLS error if no target can be reached, since waiting won't mend that.
func (r *race) refusedEverywhere() (refusal error) {
	for _, t := range r.cell.targets(nil) {
		var answered *answerError
		if r.failures[t] == nil || errors.As(r.failures[t], &answered) {
			return nil
		}
		if isTLSRefusal(r.failures[t]) {
			refusal = r.failures[t]
		}
	}
	return refusal
}

// leaveOrphans lets short tries finish. A hang-up would cost the next request a handshake, and the
// lease of an opening must be closed.
func (r *race) leaveOrphans() {
	for t := range r.underWay {
		if t.wait > shortWait || r.leavesNoOrphan {
			t.hangUp()
		} else {
			r.cell.descriptors.addOrphan(t)
		}
	}
}
