package holdfast

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	// The wait of an acquire's first request. It is short, so that a hung node is detected quickly.
	shortWait   = 100 * time.Millisecond
	longestWait = 5 * time.Second
	closeWithin = 10 * time.Second
)

// Session is an automatically renewed lease, and the layer below [Client]. It is safe for
// concurrent use, but runs one call at a time: a Release waits for an earlier Acquire.
type Session struct {
	lease *lease
	turn  chan struct{}
	seq   atomic.Int64
	idle  funcTimer // closes the session if it stays idle in a Client's pool
}

// Open opens a session. nodes lists the endpoints of some nodes, or of a load balancer.
func Open(nodes []string, ttl time.Duration) (*Session, error) {
	t := terms{ttl: ttl}
	if err := t.check(); err != nil {
		return nil, err
	}
	c, err := newCell(Config{Endpoints: nodes, Logf: func(string, ...any) {}})
	if err != nil {
		return nil, err
	}
	l, err := openLease(context.Background(), c, t, nil)
	if err != nil {
		c.close()
		return nil, err
	}
	return newSession(l), nil
}

func newSession(l *lease) *Session {
	return &Session{lease: l, turn: make(chan struct{}, 1)}
}

// Acquire waits for the lock until ctx is done, and returns its fencing token.
func (s *Session) Acquire(ctx context.Context, name string) (string, error) {
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return "", ctx.Err()
	}
	granted, err := s.acquire(ctx, &change{Locks: []lockRequest{{Name: name, Permits: 1}}})
	if _, isRefused := err.(*Error); err != nil && !isRefused {
		go func() {
			if err := s.withdraw(s.lease.ctx); err != nil {
				// If the withdrawal fails, stop renewing: the lease may hold a grant that no caller
				// has.
				s.lease.end(because(ErrLost, err))
			}
			<-s.turn
		}()
		return "", nameFailedAcquire(name, err)
	}
	<-s.turn
	if err != nil {
		return "", err
	}
	return strconv.FormatUint(granted[0].Token, 10), nil
}

// Holds reports whether the lock with this token is certainly held. Call it before each step of the
// work, and send the token with every write.
func (s *Session) Holds(token string) bool {
	number, err := strconv.ParseUint(token, 10, 64)
	return err == nil && s.lease.holds(number)
}

// Release releases the lock that was granted with this token.
func (s *Session) Release(name, token string) error {
	number, err := strconv.ParseUint(token, 10, 64)
	if err != nil {
		return &Error{"invalidArgument", fmt.Sprintf("%q is not a valid fencing token", token)}
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return nameLoss(name, s.release(context.Background(), []hold{{Lock: name, Token: number}}))
}

// Close closes the session. If no node responds within 10 s, the lease is left to expire.
func (s *Session) Close() error {
	if s.lease.cell.ctx.Err() != nil {
		return nil
	}
	defer s.lease.cell.close()
	s.lease.end(because(ErrLost, ErrClosed))
	ctx, cancel := withTimeout(s.lease.cell.ctx, shorter(closeWithin, s.lease.ttl))
	defer cancel()
	return s.delete(ctx)
}

// acquire sends the request, and polls while it is queued. After any error other than a rejection
// by the cell, the outcome is unknown.
func (s *Session) acquire(ctx context.Context, asked *change) ([]hold, error) {
	asked.Seq = s.seq.Add(1)
	r := s.lease.request("/acquire", asked)
	r.wait = shortWait
	for {
		got, err := s.lease.post(ctx, r)
		if err != nil {
			return nil, err
		}
		if len(got.Granted) != 0 {
			s.lease.setHeld(got.Granted, true)
			return got.Granted, nil
		}
		r.wait = shorter(s.lease.ttl/3, longestWait)
	}
}

func (s *Session) release(ctx context.Context, holds []hold) error {
	s.lease.setHeld(holds, false)
	for _, h := range holds {
		r := s.lease.request("/release", s.releaseBody(h))
		if _, err := s.lease.post(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) releaseBody(h hold) *change {
	return &change{Seq: s.seq.Add(1), Lock: h.Lock, Token: h.Token}
}

// withdraw cancels an abandoned acquire at the cell, and releases anything that it was granted
// meanwhile. It also works after the lease's deadline.
func (s *Session) withdraw(ctx context.Context) error {
	l := s.lease
	got, err := l.cell.ask(ctx, ctx, l.request("/cancel", &change{Seq: s.seq.Add(1)}))
	if err != nil {
		return err
	}
	if got.Error != nil {
		return got.Error
	}
	for _, h := range got.Holds {
		if l.knows(h.Token) {
			continue
		}
		released, err := l.cell.ask(ctx, ctx, l.request("/release", s.releaseBody(h)))
		if err != nil {
			return err
		}
		if released.Error != nil && released.Error.Code != "notHeld" {
			return released.Error
		}
	}
	return nil
}

func (s *Session) delete(ctx context.Context) error {
	l := s.lease
	got, err := l.cell.askInTurn(ctx,
		request{method: http.MethodDelete, path: sessionPath(l.id), ttl: l.ttl})
	if err != nil {
		return l.cell.unreachable(ErrUnavailable)
	}
	if got.Error != nil {
		return got.Error
	}
	return nil
}
