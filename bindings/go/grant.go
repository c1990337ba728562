package holdfast

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// How long Release waits for the session's deletion after a forced release.
const forcedCloseWithin = time.Second

// Grant is a held lock, or several that were acquired together. It is safe for concurrent use.
type Grant struct {
	client  *Client
	session *Session
	holds   []hold
	ctx     context.Context
	cancel  context.CancelFunc
	caller  context.Context // the context passed to Lock, used only for its values

	ephemeral ephemeralKeys // writes use it during their turn in the session

	release    sync.Once
	released   error
	isReleased atomic.Bool // Release was called before any loss
	isWorking  atomic.Bool // Lead is running its work under this grant
}

func newGrant(
	caller context.Context, c *Client, s *Session, holds []hold, maxHold time.Duration,
) *Grant {
	g := &Grant{client: c, session: s, holds: holds, caller: caller}
	g.ctx, g.cancel = context.WithCancel(s.lease.ctx)
	s.lease.attach(holds[0].Lock, maxHold, func(why error) {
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

// Token returns the fencing token of the first lock. Send it with every write that the lock guards.
func (g *Grant) Token() uint64 { return g.holds[0].Token }

// Tokens returns the fencing token of each lock, by name.
func (g *Grant) Tokens() map[string]uint64 {
	tokens := map[string]uint64{}
	for _, h := range g.holds {
		tokens[h.Lock] = h.Token
	}
	return tokens
}

// PermitNumbers returns the numbers of the semaphore permits that this grant holds, from 0.
func (g *Grant) PermitNumbers() []int { return append([]int(nil), g.holds[0].PermitNumbers...) }

// Held reports whether the lock is certainly held. It sends no request. Once false, it stays false.
func (g *Grant) Held() bool { return g.session.lease.err() == nil && g.ctx.Err() == nil }

// Context returns a context that is cancelled when the lock is lost or released. After a loss,
// Release returns the cause. The context has the values of the one that was passed to Lock.
func (g *Grant) Context() context.Context { return grantContext{g.ctx, g} }

// grantContext checks the lease's deadline in Err: after a pause, the timer may not have fired yet.
type grantContext struct {
	context.Context
	grant *Grant
}

func (c grantContext) Err() error {
	c.grant.Held()
	return c.Context.Err()
}

// Value tries the grant's own context before the caller's. Package context uses Value to find the
// cancellable parent of a derived context, and that parent must be the grant's.
func (c grantContext) Value(key any) any {
	if own := c.Context.Value(key); own != nil {
		return own
	}
	return c.grant.caller.Value(key)
}

// Release releases the lock. It returns [ErrLost] if the lock was already lost. If the cell doesn't
// respond within 10 s, it returns [ErrUnavailable], and the client keeps retrying in the
// background. Later calls return the same result.
func (g *Grant) Release() error {
	g.release.Do(func() { g.released = nameLoss(g.holds[0].Lock, g.giveBack()) })
	return g.released
}

func (g *Grant) giveBack() error {
	c, s := g.client, g.session
	lost := s.lease.detach()
	g.isReleased.Store(lost == nil)
	g.cancel()
	g.awaitWrites()
	if !c.takeHeld(s) {
		return s.lease.err()
	}
	if lost != nil {
		g.discardAfter(lost)
		return lost
	}
	err := g.sendRelease()
	g.logIfLost(err)
	return err
}

func (g *Grant) sendRelease() error {
	c, s := g.client, g.session
	ctx, cancel := withTimeout(c.cell.ctx, closeWithin)
	defer cancel()
	var err error
	if s.lease.minHold > 0 || g.ephemeral.hasPublished() {
		// A release request would free the lock before its minimum hold time, and leave published
		// keys behind, so close the lease instead. Closing doesn't report a lost lock, so renew
		// first to detect that.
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
	g.discardAfter(err)
	_, isRefused := err.(*Error)
	switch {
	case hasCode(err, "notHeld"):
		return because(ErrLost, err)
	case isRefused, errors.Is(err, ErrLost) && !errors.Is(err, errDeadline):
		return err
	}
	// The work finished under the lock, so a lease deadline that passes now is not a loss.
	return c.cell.unreachable(ErrUnavailable)
}

// discardAfter closes the session after a loss or a failed release. After a forced release it waits
// briefly, because the next holder waits for the close, and the program may be about to exit.
func (g *Grant) discardAfter(err error) {
	finished := g.client.discard(g.session, false)
	if errors.Is(err, errForced) || hasCode(err, "notHeld") {
		limit := newTimer(forcedCloseWithin)
		defer limit.Stop()
		select {
		case <-finished:
		case <-limit.C:
		}
	}
}
