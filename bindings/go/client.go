package holdfast

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// An idle session is kept for its TTL, and at most for so long.
	longestIdle = 30 * time.Second
	// The same for one whose caller has given up. Without it, a deadline that leaves no time for an
	// opening would make every later call time out too.
	longestSpare = 5 * time.Second
	// Meanwhile the session's renewals may keep a grant that nobody saw.
	withdrawWithin = 5 * time.Second
)

// Client takes locks from one cell. All goroutines may share it. Each hold has a session to itself,
// so two goroutines exclude each other as two machines do.
type Client struct {
	cell    *cell
	ctx     context.Context // ends when Close begins
	cancel  context.CancelFunc
	pending sync.WaitGroup // calls of Lock, and sessions that aren't deleted yet

	mutex sync.Mutex
	idle  map[terms][]*Session // the most recently used one is last
	held  map[*Session]bool
	calls list.List // of context.CancelFunc: Close cancels the calls that are under way

	withdrawal chan struct{} // closed when the latest one is complete; nil before the first
}

// Connect checks the configuration. It sends nothing: the first lock does.
func Connect(config Config) (*Client, error) {
	cell, err := newCell(config)
	if err != nil {
		return nil, err
	}
	c := &Client{cell: cell, idle: map[terms][]*Session{}, held: map[*Session]bool{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Lock waits for the lock. It returns as soon as ctx ends, and with [ErrUnavailable] if the cell
// opens no session for 30 s. The grant keeps the values of ctx, but doesn't end with it.
func (c *Client) Lock(ctx context.Context, name string, opts ...Option) (*Grant, error) {
	return c.lock(ctx, name, true, opts)
}

// TryLock is Lock that returns [ErrLocked] instead of waiting for a holder.
func (c *Client) TryLock(ctx context.Context, name string, opts ...Option) (*Grant, error) {
	return c.lock(ctx, name, false, opts)
}

// Close ends all waits, observers and holds. It gives the cell 10 s; what is left then expires by
// itself.
func (c *Client) Close() error {
	c.mutex.Lock()
	c.cancel()
	for call := c.calls.Front(); call != nil; call = call.Next() {
		call.Value.(context.CancelFunc)()
	}
	for s := range c.held {
		s.lease.end(because(ErrLost, ErrClosed))
		c.discard(s, false)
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
	impatience := time.AfterFunc(closeWithin, c.cell.cancel)
	c.pending.Wait()
	if !impatience.Stop() {
		return because(ErrUnavailable, c.cell.lastFailure())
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
		case !errors.Is(err, ErrLost): // a waiter that lost its session queues again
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
		c.held[s] = true
		return newGrant(ctx, c, s, granted, o.maxHold), nil
	}
	s.lease.setHeld(granted, false)
	c.discard(s, true)
	if err == nil {
		err = ErrClosed
	}
	return nil, err
}

// session tries again after a withdrawal, whose session may be what has exhausted the lease quota.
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

// reuseOrOpen takes the newest idle session, so that those of a burst end.
func (c *Client) reuseOrOpen(ctx context.Context, t terms) (*Session, error) {
	files := c.cell.pool.credentials.current()
	c.mutex.Lock()
	for len(c.idle[t]) > 0 {
		s := c.takeIdle(t, len(c.idle[t])-1)
		if s.lease.files == files {
			c.mutex.Unlock()
			return s, nil
		}
		c.discard(s, false) // a ban of the replaced certificate would end it
	}
	c.mutex.Unlock()
	l, err := openLease(ctx, c.cell, t, c.adopt)
	if err != nil {
		return nil, err
	}
	c.pending.Add(1)
	return newSession(l), nil
}

// adopt keeps the lease of an abandoned opening once its cell is confirmed.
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

// recycle keeps the session of an abandoned acquire once that is withdrawn. The cancel has a higher
// seq, so the cell rejects any copy of the acquire that arrives later.
func (c *Client) recycle(s *Session) {
	withdrawal := make(chan struct{})
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.withdrawal = withdrawal
	go func() {
		defer close(withdrawal)
		ctx, cancel := context.WithTimeout(c.ctx, shorter(s.lease.ttl, withdrawWithin))
		defer cancel()
		if s.withdraw(ctx) == nil {
			c.keepIdle(s, longestSpare)
		} else {
			c.discard(s, true)
		}
	}()
}

// keepIdle takes a session that surely holds nothing and waits for nothing.
func (c *Client) keepIdle(s *Session, longest time.Duration) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	t := s.lease.terms
	if c.ctx.Err() != nil {
		c.discard(s, false)
		return
	}
	c.idle[t] = append(c.idle[t], s)
	s.idle = time.AfterFunc(shorter(t.ttl, longest), func() {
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

// takeIdle needs the mutex.
func (c *Client) takeIdle(t terms, i int) *Session {
	s := c.idle[t][i]
	s.idle.Stop()
	if c.idle[t] = append(c.idle[t][:i], c.idle[t][i+1:]...); len(c.idle[t]) == 0 {
		delete(c.idle, t)
	}
	return s
}

// takeHeld is false if Close has taken the session first.
func (c *Client) takeHeld(s *Session) bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	found := c.held[s]
	delete(c.held, s)
	return found
}

// discard ends a session in the background. mayHold says that an acquire's outcome is unknown.
func (c *Client) discard(s *Session, mayHold bool) {
	s.lease.end(ErrClosed)
	go func() {
		defer c.pending.Done()
		ctx, cancel := context.WithTimeout(c.cell.ctx, s.lease.ttl) // then it has expired
		defer cancel()
		if mayHold && s.lease.minHold > 0 {
			_ = s.withdraw(ctx) // a grant that nobody saw must not stay for the minimum hold
		}
		_ = s.delete(ctx)
	}()
}
