package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	giveUpAfter = 30 * time.Second
	// The limit on concurrent requests that open or close sessions. A larger burst would slow down
	// the responses, and each slow response causes retries.
	maxOpenings = 64
	// The limit on concurrent requests, each of which may need a new connection. It doesn't count
	// long polls, overdue requests, renewals, or requests that open or close sessions.
	maxStarts = 128
)

// cell sends requests to the endpoints, and tracks which cell they belong to.
type cell struct {
	endpoints   []*endpoint
	ctx         context.Context // cancelled when the client closes, which cancels all requests
	cancel      context.CancelFunc
	openings    chan struct{}
	starts      chan struct{}
	pool        pool // connections for all requests except the renewer's
	hint        leaderHint
	batcher     *batcher
	budget      retryBudget
	delay       outageDelay
	descriptors descriptors
	others      otherCells
	renewer     *renewer
	log         *logger
	owner       fields
	named       string // the cell ID pinned with cell:ID, or empty

	mutex     sync.Mutex
	preferred target        // the address that requests try first
	renewedAt time.Duration // when the preferred address last extended a lease
	startedAt time.Duration // when startNearby chose the preferred address
	failure   error         // the last attempt's error, cleared by a usable response
	outage    outage        // each address's failure, cleared with failure
	id        string        // the cell's ID; empty until a survey has confirmed it
	survey    *survey
	restore   restoreCheck
}

type request struct {
	method, path string
	body         any
	ttl          time.Duration
	wait         time.Duration       // how long the node may hold the request open
	check        func(*answer) error // if it returns an error, the attempt has failed
	givesUp      bool                // fail at once if TLS is rejected and no address responds
	// unused receives the discarded responses. It is set only for a request that opens a session.
	unused func(*answer)
	// late, if set, receives the first successful response after the caller has given up.
	late func(*answer)
	// session is set only for the first request of an acquire or a release, whose first attempt may be
	// sent to the leader hint, and may be batched.
	session string
	// frees is set for the requests that release locks, cancel an acquire or close a session. Other
	// clients may be waiting for them, so they don't back off until that lease's deadline.
	frees *lease
	// upload extends the timeout of each attempt, for a body that may be large.
	upload time.Duration
	// onFailure, if set, receives the error of each failed attempt, in the caller's goroutine.
	onFailure func(error)
	// receiving, if set, becomes true whenever a part of the response's body arrives.
	receiving *atomic.Bool

	isAboutKeys     bool // the response is a keysAnswer, and may be large
	acceptsAnyCell  bool // the Holdfast-Cell header isn't checked
	needsOrigin     bool // without that header, ask the address for its cell ID
	cancelsAttempts bool // all attempts are cancelled when the request returns
}

func (r request) opensSession() bool { return r.unused != nil }

func (r request) isTxn() bool { return r.isAboutKeys && r.method == http.MethodPost }

func (r request) followsHint() bool { return r.session != "" || r.opensSession() || r.isTxn() }

// isPoll reports whether this is an observer's or a queued acquire's poll for a change.
func (r request) isPoll() bool { return r.wait > 0 && r.session == "" }

// withWait returns a copy of the request that the node may hold open for the given time.
func (r request) withWait(wait time.Duration) request {
	if r.method == http.MethodGet {
		r.path += fmt.Sprintf("&waitMs=%d", wait.Milliseconds())
	} else {
		body := *r.body.(*change)
		body.WaitMs, r.body = wait.Milliseconds(), &body
	}
	return r
}

func newCell(config Config) (*cell, error) {
	config = config.withEnvironment()
	addresses, named, err := takeCell(config.Endpoints)
	if err != nil {
		return nil, err
	} else if len(addresses) == 0 {
		return nil, errors.New("holdfast: no endpoints: give HOST:PORT in Config or HOLDFAST_ENDPOINTS")
	}
	credentials, err := newCredentials(config)
	if err != nil {
		return nil, fmt.Errorf("holdfast: %w", err)
	}
	c := &cell{openings: make(chan struct{}, maxOpenings), starts: make(chan struct{}, maxStarts),
		log: newLogger(config), owner: thisProcess(), named: named}
	c.pool = pool{credentials: credentials, checkID: c.checkID, hint: &c.hint}
	c.hint.cell, c.batcher = c, newBatcher(c)
	c.renewer = newRenewer(c, credentials)
	hasTLS := credentials.current() != nil
	for _, text := range addresses {
		e, err := newEndpoint(text, hasTLS)
		if err != nil {
			return nil, fmt.Errorf("holdfast: %w", err)
		}
		if bareCellID.MatchString(text) {
			c.log.write("the endpoint " + text + " looks like a cell ID, but is used as a host name: " +
				"to pin the cell, write cell:" + text)
		}
		c.endpoints = append(c.endpoints, e)
	}
	if err := rejectPlaintext(c.endpoints, hasTLS); err != nil {
		return nil, err
	}
	if credentials.hasCertificate() {
		c.endpoints = preferTCP(c.endpoints)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

func (c *cell) close() {
	c.cancel()
	c.pool.closeIdle()
	c.renewer.pool.closeIdle()
}

func (c *cell) targets(all []target) []target {
	for _, e := range c.endpoints {
		all = e.targets(c.ctx, all)
	}
	return all
}

func (c *cell) lastFailure() error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.failure
}

// preferredAndNext returns the preferred address and the next one. The caller must hold c.mutex.
func (c *cell) preferredAndNext() (target, target) {
	all := c.targets(make([]target, 0, 8))
	for i, each := range all {
		if each == c.preferred {
			return each, all[(i+1)%len(all)]
		}
	}
	return all[0], all[1%len(all)]
}

// choose returns the preferred address, or the next address if the preferred one is missed, the
// target of the previous attempt.
func (c *cell) choose(missed target) target {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	preferred, next := c.preferredAndNext()
	if preferred == missed {
		return next
	}
	return preferred
}

// moveOnFrom replaces t, if it is the preferred address, with the next address. It keeps t if t has
// renewed a lease after the time since, because t is then slow but working.
func (c *cell) moveOnFrom(t target, since time.Duration) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if preferred, next := c.preferredAndNext(); preferred == t && c.renewedAt <= since {
		c.preferred, c.renewedAt = next, 0
	}
}

// noteAnswer makes t the preferred address only if t has renewed a lease, because a node that can
// serve a read may still be unable to renew. An attempt that was sent before startNearby doesn't
// undo its choice. It returns true if it made t the preferred address.
func (c *cell) noteAnswer(t target, sent time.Duration, hasRenewed bool) bool {
	c.others.noteOwnCell()
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.failure, c.outage = nil, nil; !hasRenewed || sent < c.startedAt {
		return false
	}
	c.preferred, c.renewedAt = t, now()
	return true
}

func (c *cell) noteOverdue(p *pool, t target, sent time.Duration) {
	c.budget.noteOverdue(sent)
	p.noteOverdue(sent)
	c.moveOnFrom(t, sent)
}

func (c *cell) noteFailure(p *pool, t target, err error, movesOn bool) {
	c.hint.drop(t)
	c.others.noteFailure(err)
	if isForeign(err) || c.mayBeOtherCell(err) {
		p.closeIdle() // a load balancer may route a new connection to another node
	}
	if isOutOfDescriptors(err) {
		c.descriptors.beginShortage()
		c.pool.closeIdle()
	} else if movesOn {
		c.moveOnFrom(t, now())
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.checkForRestore(t, err)
	c.outage = c.outage.with(t, err)
	// Keep an earlier error about another cell, which tells the user more than a later failure
	// does.
	if c.mayBeOtherCell(err) || !c.mayBeOtherCell(c.failure) {
		c.failure = err
	}
}

// ask retries a request until the cell responds, or either context is cancelled.
func (c *cell) ask(ctx, other context.Context, r request) (*answer, error) {
	if r.wait > shortWait {
		return c.race(ctx, other, r)
	}
	select {
	case c.starts <- struct{}{}:
	case <-ctx.Done():
		return nil, c.unanswered(ctx)
	case <-other.Done():
		return nil, c.unreachable(other.Err())
	}
	overdue := afterFunc(attemptTimeout(r.ttl), func() { <-c.starts })
	defer func() {
		if overdue.Stop() {
			<-c.starts
		}
	}()
	return c.race(ctx, other, r)
}

// askInTurn sends a request that opens or closes a session, within the limit of maxOpenings.
func (c *cell) askInTurn(ctx context.Context, r request) (*answer, error) {
	select {
	case c.openings <- struct{}{}:
		defer func() { <-c.openings }()
		return c.race(ctx, ctx, r)
	case <-ctx.Done():
		return nil, c.unanswered(ctx)
	}
}

// askOrGiveUp is like askInTurn, but fails after giveUpAfter, and returns a rejection as an error.
func (c *cell) askOrGiveUp(ctx context.Context, r request) (*answer, error) {
	r.givesUp = true
	got, err := c.withinLimit(ctx, func(ctx context.Context) (*answer, error) {
		return c.askInTurn(ctx, r)
	})
	if err == nil && got.Error != nil {
		return nil, got.Error
	}
	return got, err
}

// askWithinLimit is like ask, but fails after giveUpAfter.
func (c *cell) askWithinLimit(ctx context.Context, r request) (*answer, error) {
	return c.withinLimit(ctx, func(ctx context.Context) (*answer, error) { return c.ask(ctx, ctx, r) })
}

// withinLimit cancels ask after giveUpAfter, and then returns ErrUnavailable.
func (c *cell) withinLimit(
	ctx context.Context, ask func(context.Context) (*answer, error),
) (*answer, error) {
	patient, cancel := withTimeout(ctx, giveUpAfter)
	defer cancel()
	got, err := ask(patient)
	if err != nil && ctx.Err() == nil && patient.Err() != nil {
		return nil, c.unreachable(ErrUnavailable)
	}
	return got, err
}
