package holdfast

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Grant is one hold of a lock, or of several that were taken together. Any goroutine may use it.
type Grant struct {
	client  *Client
	session *Session
	holds   []hold
	ctx     context.Context
	cancel  context.CancelFunc
	caller  context.Context // only for its values

	release  sync.Once
	released error
}

func newGrant(
	caller context.Context, c *Client, s *Session, holds []hold, maxHold time.Duration,
) *Grant {
	g := &Grant{client: c, session: s, holds: holds, caller: caller}
	g.ctx, g.cancel = context.WithCancel(s.lease.ctx)
	s.lease.attach(maxHold, func(why error) {
		g.logIfLost(why)
		if errors.Is(why, errMaxHold) {
			go g.Release()
		}
	})
	if maxHold > 0 {
		c.cell.renewer.scanBy(now() + maxHold)
	}
	return g
}

func (g *Grant) logIfLost(err error) {
	if errors.Is(err, ErrLost) && !errors.Is(err, ErrClosed) {
		g.client.cell.log.lost(g.holds[0], errors.Unwrap(err))
	}
}

// Token is the fencing token of the first name. Give it to what you write to.
func (g *Grant) Token() uint64 { return g.holds[0].Token }

// Tokens has the token of each name.
func (g *Grant) Tokens() map[string]uint64 {
	tokens := map[string]uint64{}
	for _, h := range g.holds {
		tokens[h.Lock] = h.Token
	}
	return tokens
}

// PermitNumbers says which permits of a semaphore this grant has. They count from 0.
func (g *Grant) PermitNumbers() []int { return append([]int(nil), g.holds[0].PermitNumbers...) }

// Held is true while the lock is certainly held. It needs no network, and false is final.
func (g *Grant) Held() bool { return g.session.lease.err() == nil && g.ctx.Err() == nil }

// Context ends when the lock is lost or released. Release then says why it was lost. It has the
// values of the context that the lock was taken with.
func (g *Grant) Context() context.Context { return grantContext{g.ctx, g} }

// grantContext looks at the clock when it is asked: after a pause, the timer may not have run yet.
type grantContext struct {
	context.Context
	grant *Grant
}

func (c grantContext) Err() error {
	c.grant.Held()
	return c.Context.Err()
}

// Value asks the grant's own context first: package context finds a parent's cancellation by a key.
func (c grantContext) Value(key any) any {
	if own := c.Context.Value(key); own != nil {
		return own
	}
	return c.grant.caller.Value(key)
}

// Release gives the lock back. It returns [ErrLost] if the lock was lost before. It returns
// [ErrUnavailable] if the cell doesn't answer within 10 s; the client then goes on trying in the
// background. Further calls return the same.
func (g *Grant) Release() error {
	g.release.Do(func() { g.released = nameLoss(g.holds[0].Lock, g.giveBack()) })
	return g.released
}

func (g *Grant) giveBack() error {
	c, s := g.client, g.session
	lost := s.lease.detach()
	g.cancel()
	if !c.takeHeld(s) {
		return s.lease.err()
	}
	if lost != nil {
		c.discard(s, false)
		return lost
	}
	err := g.sendRelease()
	g.logIfLost(err)
	return err
}

func (g *Grant) sendRelease() error {
	c, s := g.client, g.session
	ctx, cancel := context.WithTimeout(c.cell.ctx, closeWithin)
	defer cancel()
	var err error
	if s.lease.minHold > 0 {
		// Only the end of its lease leaves a lock in its minimum hold. The renewal finds a loss.
		r := s.lease.request("/renew", fields{})
		r.check = checkRenewal
		_, err = s.lease.post(ctx, r)
		if err == nil {
			s.lease.end(ErrClosed)
			err = s.delete(ctx)
		}
		if err == nil {
			c.pending.Done()
			return nil
		}
	} else if err = s.release(ctx, g.holds); err == nil {
		c.keepIdle(s, longestIdle)
		return nil
	}
	c.discard(s, false)
	_, isRefused := err.(*Error)
	switch {
	case hasCode(err, "notHeld"):
		return because(ErrLost, err)
	case isRefused, errors.Is(err, ErrLost) && !errors.Is(err, errDeadline):
		return err
	}
	// The work ended while the lock was held, so a deadline that passes now is no loss.
	return because(ErrUnavailable, c.cell.lastFailure())
}
