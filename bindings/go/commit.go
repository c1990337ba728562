package holdfast

import (
	"context"
	"errors"
)

// The limit on a client's concurrent writes, each of which needs a session. A burst would otherwise
// exhaust a quota of leases, and take all of maxOpenings, which some releases need.
const maxWrites = 32

// The limit on writes whose values exceed largeWriteBytes, including those of grants. On a
// low-bandwidth link, more uploads would delay the reads that share their stream.
const maxLargeWrites, largeWriteBytes = 4, 16 << 10

var (
	errReleased       = errors.New("its grant has been released")
	errOutcomeUnknown = errors.New("the write's session has ended, so its outcome is unknown")
)

// commit sends an unguarded write.
func (c *Client) commit(ctx context.Context, t Txn) (map[string]uint64, error) {
	if err := t.check(nil); err != nil {
		return nil, err
	}
	if !c.enter() {
		return nil, ErrClosed
	}
	defer c.pending.Done()
	body := t.body(nil, &ephemeralKeys{}, "")
	if len(body.Compare)+len(body.Then) == 0 { // the cell would reject it
		return map[string]uint64{}, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := c.untilClosed(ctx)
	defer cancel()
	got, err := c.sendInPooledSession(ctx, body, t.valueBytes())
	switch {
	case err != nil && c.ctx.Err() != nil:
		return nil, ErrClosed
	case err != nil:
		return nil, err
	case got.isSessionGone():
		// An earlier attempt may have succeeded, so a retry in another session could repeat the write.
		return nil, because(ErrUnavailable, errOutcomeUnknown)
	}
	return revisionsIn(got)
}

func (c *Client) sendInPooledSession(
	ctx context.Context, body *change, valueBytes int,
) (*answer, error) {
	semaphores := []chan struct{}{c.writes}
	if valueBytes > largeWriteBytes {
		semaphores = []chan struct{}{c.largeWrites, c.writes}
	}
	return c.cell.withinLimit(ctx, func(untilSession context.Context) (*answer, error) {
		for _, turns := range semaphores {
			select {
			case turns <- struct{}{}:
				defer func(turns chan struct{}) { <-turns }(turns)
			case <-untilSession.Done():
				return nil, c.cell.unanswered(untilSession)
			}
		}
		s, err := c.validSession(untilSession)
		if err != nil {
			return nil, err
		}
		return c.sendAndGiveBack(ctx, s, body)
	})
}

func (c *Client) sendAndGiveBack(ctx context.Context, s *Session, body *change) (*answer, error) {
	// Retry beyond the lease's deadline: a session often survives an outage, and knows the outcome.
	got, err := c.cell.askWithinLimit(ctx, s.txnRequest(body))
	if err == nil {
		_ = s.lease.apply(nil, got) // the caller reads a rejection from the response
	}
	// If the write was abandoned, the higher seq of the session's next change invalidates it.
	if s.lease.err() == nil {
		c.keepIdle(s, longestIdle)
	} else {
		c.discard(s, false)
	}
	return got, err
}

// validSession returns an idle or new session. It skips those that have expired in the pool.
func (c *Client) validSession(ctx context.Context) (*Session, error) {
	for ctx.Err() == nil {
		s, err := c.session(ctx, terms{ttl: defaultTTL})
		if err != nil || s.lease.err() == nil {
			return s, err
		}
		c.discard(s, false)
	}
	return nil, c.cell.unanswered(ctx)
}

// commit sends a guarded write.
func (g *Grant) commit(ctx context.Context, t Txn) (map[string]uint64, error) {
	if err := g.beginWrite(ctx, t); err != nil {
		return nil, err
	}
	defer g.endWrite()
	return g.sendGuarded(ctx, t)
}

// beginWrite checks the transaction, and waits for the grant's earlier writes. Unless it fails, the
// caller must call endWrite.
func (g *Grant) beginWrite(ctx context.Context, t Txn) error {
	if err := t.check(g.holds); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil && g.Held() {
		return err
	}
	select {
	case g.session.turn <- struct{}{}:
		// After a release, the session may belong to another grant.
		if g.Held() && ctx.Err() == nil {
			return nil
		}
		g.endWrite()
	case <-g.ctx.Done():
	case <-ctx.Done():
	}
	return g.whyNotWritable(ctx)
}

func (g *Grant) whyNotWritable(ctx context.Context) error {
	if !g.Held() {
		return g.whyNotHeld()
	}
	if ctx.Err() != nil {
		return g.client.cell.unanswered(ctx)
	}
	return nil
}

func (g *Grant) endWrite() { <-g.session.turn }

// awaitWrites waits until a write has noticed that the grant's context is cancelled. Otherwise it
// could take a higher seq than the release, and invalidate that.
func (g *Grant) awaitWrites() {
	g.session.turn <- struct{}{}
	g.endWrite()
}

// sendGuarded uses the grant's own session, so that the higher seq of the next write keeps an
// abandoned one from taking effect after it.
func (g *Grant) sendGuarded(ctx context.Context, t Txn) (map[string]uint64, error) {
	if t.valueBytes() > largeWriteBytes {
		select {
		case g.client.largeWrites <- struct{}{}:
			defer func() { <-g.client.largeWrites }()
		case <-g.ctx.Done():
		case <-ctx.Done():
		}
		if err := g.whyNotWritable(ctx); err != nil {
			return nil, err
		}
	}
	l := g.session.lease
	known := l.knownTokens()
	undo := g.ephemeral.noteSending(t)
	r := g.session.txnRequest(t.body(g.holds, &g.ephemeral, l.number))
	r.onFailure = g.newStallWarning()
	got, err := l.cell.ask(ctx, g.ctx, r)
	if err == nil {
		_ = l.apply(known, got) // if a guard was false, this ends the lease
		if got.keys.Succeeded {
			g.ephemeral.forget(t.Delete)
		} else if !got.isSessionGone() {
			undo()
		}
	}
	if hasSucceeded := err == nil && got.keys.Succeeded; !hasSucceeded && !g.Held() {
		return nil, g.whyNotHeld()
	}
	if err != nil {
		return nil, err
	}
	return revisionsIn(got)
}

// newStallWarning returns a function that logs a write's first failure after giveUpAfter. While the
// cell's disks are nearly full, renewals succeed, so nothing else would report the blocked write.
func (g *Grant) newStallWarning() func(error) {
	warnAt, hasWarned := now()+giveUpAfter, false
	return func(err error) {
		if !hasWarned && now() >= warnAt {
			hasWarned = true
			g.client.cell.log.stalledWrite(g.holds[0].Lock, err)
		}
	}
}

func (g *Grant) whyNotHeld() error {
	why := g.session.lease.err()
	if g.isReleased.Load() || !errors.Is(why, ErrLost) {
		why = because(ErrLost, errReleased)
	}
	return nameLoss(g.holds[0].Lock, why)
}

// txnRequest gives the transaction the session's next seq.
func (s *Session) txnRequest(body *change) request {
	body.Seq = s.seq.Add(1)
	r := s.lease.request("/txn", body)
	r.isAboutKeys = true
	return r
}

// isSessionGone reports a rejection that doesn't show whether an earlier attempt has taken effect.
func (a *answer) isSessionGone() bool { return a.Error != nil && a.Error.Code == "leaseNotFound" }

func revisionsIn(got *answer) (map[string]uint64, error) {
	if got.Error != nil {
		return nil, got.Error
	}
	if !got.keys.Succeeded {
		return nil, ErrConflict
	}
	revisions := map[string]uint64{}
	for _, put := range got.keys.Results {
		if put.Key != "" {
			revisions[put.Key] = put.Revision
		}
	}
	return revisions, nil
}
