package holdfast

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// An idle session stays in the pool for its TTL, but no longer than this.
	longestIdle = 30 * time.Second
	// How long the session of a cancelled acquire stays in the pool. If it were closed at once,
	// every call whose deadline is too short to open a new session would time out.
	longestSpare = 5 * time.Second
	// Time limit for withdrawing a cancelled acquire, which may have been granted in the meantime.
	withdrawWithin = 5 * time.Second
)

// Client acquires locks from one cell. It is safe for concurrent use. Each grant has its own
// session, so two goroutines exclude each other just as two machines do.
type Client struct {
	cell    *cell
	leaders *leaders
	ctx     context.Context // cancelled when Close has shut down the leaders
	cancel  context.CancelFunc
	pending sync.WaitGroup // counts acquires in progress, and sessions that aren't deleted yet

	writes, largeWrites chan struct{} // semaphores; see maxWrites and maxLargeWrites

	mutex sync.Mutex
	idle  map[terms][]*Session // the most recently used one is last
	held  map[*Session]*Grant
	calls list.List // the context.CancelFunc of each call in progress, for Close

	withdrawal chan struct{} // closed when the latest withdrawal finishes; nil before the first
}

// Connect validates the configuration and returns a client. It sends no request.
func Connect(config Config) (*Client, error) {
	cell, err := newCell(config)
	if err != nil {
		return nil, err
	}
	c := &Client{cell: cell, leaders: newLeaders(),
		idle: map[terms][]*Session{}, held: map[*Session]*Grant{},
		writes: make(chan struct{}, maxWrites), largeWrites: make(chan struct{}, maxLargeWrites)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Lock waits for the lock until ctx is done. It returns [ErrUnavailable] if it can't open a session
// for 30 s. The grant's context has the values of ctx, but isn't cancelled with it.
func (c *Client) Lock(ctx context.Context, name string, opts ...Option) (*Grant, error) {
	return c.lock(ctx, name, true, opts)
}

// TryLock is like [Client.Lock], but returns [ErrLocked] instead of waiting.
func (c *Client) TryLock(ctx context.Context, name string, opts ...Option) (*Grant, error) {
	return c.lock(ctx, name, false, opts)
}

// Close first cancels all campaigns, shuts down [Client.Lead] and [Client.Register], and waits up
// to 10 s for them, during which other calls still work. If their work is still running then, as it
// is if it has called Close itself, its lease is left to expire.
//
// Close then cancels all waits and observers, and releases all other locks. It waits up to 10 s for
// the cell. Any sessions that are still open then expire.
func (c *Client) Close() error {
	c.leaders.shutDown()
	c.mutex.Lock()
	c.cancel()
	for call := c.calls.Front(); call != nil; call = call.Next() {
		call.Value.(context.CancelFunc)()
	}
	for s, g := range c.held {
		s.lease.end(because(ErrLost, ErrClosed))
		if g.isWorking.Load() {
			c.cell.log.electionLine(g.holds[0].Lock, leftToExpire)
			c.pending.Done()
		} else {
			c.discard(s, false)
		}
	}
	for _, sessions := range c.idle {
		for _, s := range sessions {
			s.idle.Stop()
			c.discard(s, false)
		}
	}
	c.held, c.idle = nil, nil
	c.mutex.Unlock()

	defer c.cell.log.flush()
	defer c.cell.close()
	impatience := afterFunc(closeWithin, c.cell.cancel)
	c.pending.Wait()
	if !impatience.Stop() {
		return c.cell.unreachable(ErrUnavailable)
	}
	return nil
}

func (c *Client) lock(ctx context.Context, name string, wait bool, opts []Option) (*Grant, error) {
	o, err := newOptions(name, opts)
	if err != nil {
		return nil, err
	}
	return c.acquire(ctx, o, wait)
}

func (c *Client) acquire(ctx context.Context, o *options, wait bool) (*Grant, error) {
	if !c.enter() {
		return nil, ErrClosed
	}
	defer c.pending.Done()
	ctx, cancel := c.untilClosed(ctx)
	defer cancel()
	for {
		g, err := c.attempt(ctx, o, wait)
		switch {
		case err != nil && c.ctx.Err() != nil:
			return nil, ErrClosed
		case !errors.Is(err, ErrLost): // if the session was lost during the wait, queue again
			return g, err
		}
	}
}

func (c *Client) enter() bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.pending.Add(1)
	return true
}

// untilClosed returns a child of ctx that Close cancels too. It needs no goroutine.
func (c *Client) untilClosed(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.ctx.Err() != nil {
		cancel()
	}
	call := c.calls.PushBack(cancel)
	return ctx, func() {
		cancel()
		c.mutex.Lock()
		defer c.mutex.Unlock()
		c.calls.Remove(call)
	}
}

func (c *Client) attempt(ctx context.Context, o *options, wait bool) (*Grant, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s, err := c.session(ctx, o.terms)
	if err != nil {
		return nil, err
	}
	granted, err := s.acquire(ctx, o.body(wait))
	if hasCode(err, "wouldBlock") || hasCode(err, "lockDelay") {
		c.keepIdle(s, longestIdle)
		return nil, because(ErrLocked, err)
	}
	if err != nil && ctx.Err() != nil && s.lease.err() == nil {
		c.recycle(s)
		return nil, err
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if err == nil && c.ctx.Err() == nil {
		c.held[s] = newGrant(ctx, c, s, granted, o.maxHold)
		return c.held[s], nil
	}
	s.lease.setHeld(granted, false)
	c.discard(s, true)
	if err == nil {
		err = ErrClosed
	}
	return nil, err
}

// session returns an idle or new session. If the quota of sessions is exhausted, it waits until the
// latest cancelled acquire has been withdrawn, which frees a session, and retries once.
func (c *Client) session(ctx context.Context, t terms) (*Session, error) {
	c.mutex.Lock()
	withdrawal := c.withdrawal
	c.mutex.Unlock()
	s, err := c.reuseOrOpen(ctx, t)
	if withdrawal == nil || !hasCode(err, "resourceExhausted") {
		return s, err
	}
	select {
	case <-withdrawal:
		return c.reuseOrOpen(ctx, t)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// reuseOrOpen prefers the most recently used idle session, so that surplus sessions time out.
func (c *Client) reuseOrOpen(ctx context.Context, t terms) (*Session, error) {
	files := c.cell.credentials.current()
	c.mutex.Lock()
	for len(c.idle[t]) > 0 {
		s := c.takeIdle(t, len(c.idle[t])-1)
		if s.lease.files == nil || s.lease.files == files {
			c.mutex.Unlock()
			return s, nil
		}
		// The session may use an old certificate, and banning that would revoke the session.
		c.discard(s, false)
	}
	c.mutex.Unlock()
	l, err := openLease(ctx, c.cell, t, c.adopt)
	if err != nil {
		return nil, err
	}
	c.pending.Add(1)
	return newSession(l), nil
}

// adopt pools a lease that opened after its caller gave up. It first confirms that the lease
// belongs to the client's own cell.
func (c *Client) adopt(l *lease) {
	if !c.enter() {
		l.closeUnused()
		return
	}
	go func() {
		switch err := l.confirmCell(c.ctx); {
		case err == nil:
			c.keepIdle(newSession(l), longestSpare)
		case c.ctx.Err() != nil:
			c.discard(newSession(l), false)
		default:
			l.closeUnused()
			c.pending.Done()
		}
	}()
}

// recycle withdraws a cancelled acquire, and then returns its session to the pool. The cancel
// request has a higher seq, so the cell rejects any copy of the acquire that arrives later.
func (c *Client) recycle(s *Session) {
	withdrawal := make(chan struct{})
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.withdrawal = withdrawal
	go func() {
		defer close(withdrawal)
		ctx, cancel := withTimeout(c.ctx, shorter(s.lease.ttl, withdrawWithin))
		defer cancel()
		if s.withdraw(ctx) == nil {
			c.keepIdle(s, longestSpare)
		} else {
			c.discard(s, true)
		}
	}()
}

// keepIdle returns a session to the pool. It must hold no lock and have no queued acquire.
func (c *Client) keepIdle(s *Session, longest time.Duration) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	t := s.lease.terms
	if c.ctx.Err() != nil {
		c.discard(s, false)
		return
	}
	c.idle[t] = append(c.idle[t], s)
	s.idle = afterFunc(shorter(t.ttl, longest), func() {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		for i, each := range c.idle[t] {
			if each == s {
				c.discard(c.takeIdle(t, i), false)
				return
			}
		}
	})
}

// takeIdle removes an idle session from the pool. The caller must hold c.mutex.
func (c *Client) takeIdle(t terms, i int) *Session {
	s := c.idle[t][i]
	s.idle.Stop()
	if c.idle[t] = append(c.idle[t][:i], c.idle[t][i+1:]...); len(c.idle[t]) == 0 {
		delete(c.idle, t)
	}
	return s
}

// takeHeld removes s from c.held. It returns false if Close has already removed it.
func (c *Client) takeHeld(s *Session) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	_, found := c.held[s]
	delete(c.held, s)
	return found
}

// discard closes a session in the background. mayHold means that an acquire's outcome is unknown.
// The returned channel is closed when the deletion has finished.
func (c *Client) discard(s *Session, mayHold bool) <-chan struct{} {
	s.lease.end(ErrClosed)
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		defer c.pending.Done()
		ctx, cancel := withTimeout(c.cell.ctx, s.lease.ttl) // by then the lease has expired
		defer cancel()
		if mayHold && s.lease.minHold > 0 {
			// Release any grant that the caller never received, or it would stay for the minimum
			// hold time.
			_ = s.withdraw(ctx)
		}
		_ = s.delete(ctx)
	}()
	return finished
}
