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
	// An acquire's first request waits only briefly, so a silent node doesn't delay a free lock.
	shortWait   = 100 * time.Millisecond
	longestWait = 5 * time.Second
	pollEvery   = time.Second // for a waiter that may not keep a connection
	closeWithin = 10 * time.Second
)

// Session is a lease that renews itself, and the layer below [Client]. Any goroutine may use it,
// but it makes its changes in turn: a Release waits for an Acquire that began before.
type Session struct {
	lease *lease
	turn  chan struct{}
	seq   atomic.Int64
	idle  *time.Timer // ends it while a Client keeps it idle
}

// Open takes the endpoints of some nodes, or of a load balancer.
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

// Acquire waits for the lock, and returns its token. It returns as soon as ctx ends.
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
				s.lease.end(because(ErrLost, err)) // else it might renew a hold that nobody knows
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

// Holds is to be asked before each step of the work. Give the token to what you write to.
func (s *Session) Holds(token string) bool {
	number, err := strconv.ParseUint(token, 10, 64)
	return err == nil && s.lease.holds(number)
}

// Release gives a lock back.
func (s *Session) Release(name, token string) error {
	number, err := strconv.ParseUint(token, 10, 64)
	if err != nil {
		return &Error{"invalidArgument", fmt.Sprintf("%q is not a valid fencing token", token)}
	}
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	return nameLoss(name, s.release(context.Background(), []hold{{Lock: name, Token: number}}))
}

// Close ends the session. If no node answers within 10 s, the lease expires by itself.
func (s *Session) Close() error {
	if s.lease.cell.ctx.Err() != nil {
		return nil
	}
	defer s.lease.cell.close()
	s.lease.end(because(ErrLost, ErrClosed))
	ctx, cancel := context.WithTimeout(s.lease.cell.ctx, shorter(closeWithin, s.lease.ttl))
	defer cancel()
	return s.delete(ctx)
}

// acquire repeats its request while that is queued. After an error other than the cell's refusal,
// the outcome is unknown.
func (s *Session) acquire(ctx context.Context, asked *change) ([]hold, error) {
	asked.Seq = s.seq.Add(1)
	d := &s.lease.cell.descriptors
	defer d.enter(&d.waiters, s)()
	r := s.lease.request("/acquire", asked)
	r.session, r.wait = s.lease.id, shortWait
	for {
		got, err := s.lease.post(ctx, r)
		if err != nil {
			return nil, err
		}
		if len(got.Granted) != 0 {
			s.lease.setHeld(got.Granted, true)
			return got.Granted, nil
		}
		most := shorter(s.lease.ttl/3, longestWait)
		if got.isHinted { // the poll goes to the preferred target, which may be unresponsive
			most = shortWait
		}
		r.session, r.wait = "", d.nextWait(ctx, s, most)
	}
}

func (s *Session) release(ctx context.Context, holds []hold) error {
	s.lease.setHeld(holds, false)
	for _, h := range holds {
		r := s.lease.request("/release", s.releaseBody(h))
		r.session = s.lease.id
		if _, err := s.lease.post(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) releaseBody(h hold) *change {
	return &change{Seq: s.seq.Add(1), Lock: h.Lock, Token: h.Token}
}

// withdraw ends the wait of an abandoned acquire, and gives back what that was granted meanwhile.
// It also works after the lease's deadline.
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
		return because(ErrUnavailable, l.cell.lastFailure())
	}
	if got.Error != nil {
		return got.Error
	}
	return nil
}
