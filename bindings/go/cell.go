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
	giveUpAfter = 30 * time.Second
	// So many sessions open or close at once. A larger burst would slow the answers down, and each
	// slow answer brings further tries.
	maxOpenings = 64
	// So many other requests start at once, long polls aside. Each may need a new connection.
	maxStarts = 128
)

// cell sends requests to the endpoints, and knows which cell they belong to.
type cell struct {
	endpoints   []*endpoint
	ctx         context.Context // ends with the client, and with it all requests
	cancel      context.CancelFunc
	openings    chan struct{}
	starts      chan struct{}
	pool        pool // for all requests but the renewer's
	hint        leaderHint
	batcher     *batcher
	budget      retryBudget
	descriptors descriptors
	renewer     *renewer
	log         *logger
	owner       fields
	named       string // by cell:ID, or empty

	mutex     sync.Mutex
	preferred target        // gets the first try of a request
	renewedAt time.Duration // when the preferred target last extended a lease
	failure   error         // of the last try, unless an answer has come since
	id        string        // empty until a survey has confirmed it
	survey    *survey
}

type request struct {
	method, path string
	body         any
	ttl          time.Duration
	wait         time.Duration       // for so long the node may keep the request on purpose
	check        func(*answer) error // an answer that fails it counts as none
	givesUp      bool                // when every address refuses TLS
	// Only for a request that opens a session. It gets the answers that don't count.
	unused func(*answer)
	// If it is set and the caller has given up, it gets the first successful answer instead.
	late func(*answer)
	// Only for the first request of an acquire or a release. Its first attempt may be sent to the
	// leader, and may be part of a batch.
	session string

	acceptsAnyCell bool // the Holdfast-Cell header isn't checked
	needsOrigin    bool // if that header is missing, the address is asked for its cell
	leavesNoOrphan bool // all attempts are cancelled when the request returns
}

func (r request) opensSession() bool { return r.unused != nil }

// isPoll is true for the requests of an observer or a queued acquire that wait for news.
func (r request) isPoll() bool { return r.wait > 0 && r.session == "" }

// withWait returns the request for one attempt, which the node may keep open for that long.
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
		if e.url.Scheme == "http" && e.socket == "" && hasTLS {
			c.log.write(e.url.Redacted() + " is used without TLS, although TLS is configured: write https://")
		}
		if bareCellID.MatchString(text) {
			c.log.write("the endpoint " + text + " looks like a cell ID, but is used as a host name: " +
				"to pin the cell, write cell:" + text)
		}
		c.endpoints = append(c.endpoints, e)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

func (c *cell) close() {
	c.cancel()
	c.pool.closeIdle()
	c.renewer.pool.closeIdle()
}

// targets appends them to all.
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

// preferredAndNext needs the mutex.
func (c *cell) preferredAndNext() (target, target) {
	all := c.targets(make([]target, 0, 8))
	for i, each := range all {
		if each == c.preferred {
			return each, all[(i+1)%len(all)]
		}
	}
	return all[0], all[1%len(all)]
}

// choose gives the preferred target, unless the last try has missed there.
func (c *cell) choose(missed target) target {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	preferred, next := c.preferredAndNext()
	if preferred == missed {
		return next
	}
	return preferred
}

// moveOnFrom stays with a target that has renewed since then: it is only slow, and a move dials.
func (c *cell) moveOnFrom(t target, since time.Duration) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if preferred, next := c.preferredAndNext(); preferred == t && c.renewedAt <= since {
		c.preferred, c.renewedAt = next, 0
	}
}

// noteAnswer prefers only a target that renews. A read or a refusal may come from one that can't.
func (c *cell) noteAnswer(t target, hasRenewed bool) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.failure = nil; hasRenewed {
		c.preferred, c.renewedAt = t, now()
	}
}

func (c *cell) noteOverdue(p *pool, t target, sent time.Duration) {
	c.budget.noteOverdue(sent)
	p.noteOverdue(sent)
	c.moveOnFrom(t, sent)
}

func (c *cell) noteFailure(p *pool, t target, err error, movesOn bool) {
	c.hint.drop(t)
	if isForeign(err) || c.mayBeStranger(err) {
		p.closeIdle() // a balancer may give a new connection to another node
	}
	if isOutOfDescriptors(err) {
		c.descriptors.beginShortage()
		c.pool.closeIdle()
	} else if movesOn {
		c.moveOnFrom(t, now())
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.mayBeStranger(err) || !c.mayBeStranger(c.failure) { // that one says most
		c.failure = err
	}
}

// ask repeats a request until the cell answers it, or one of the two contexts ends.
func (c *cell) ask(ctx, other context.Context, r request) (*answer, error) {
	if r.wait > shortWait {
		return c.race(ctx, other, r)
	}
	select {
	case c.starts <- struct{}{}:
	case <-ctx.Done():
		return nil, because(ctx.Err(), c.lastFailure())
	case <-other.Done():
		return nil, because(other.Err(), c.lastFailure())
	}
	overdue := time.AfterFunc(beat(r.ttl), func() { <-c.starts })
	defer func() {
		if overdue.Stop() {
			<-c.starts
		}
	}()
	return c.race(ctx, other, r)
}

// askInTurn is ask for the requests that open and close sessions.
func (c *cell) askInTurn(ctx context.Context, r request) (*answer, error) {
	select {
	case c.openings <- struct{}{}:
		defer func() { <-c.openings }()
		return c.race(ctx, ctx, r)
	case <-ctx.Done():
		return nil, because(ctx.Err(), c.lastFailure())
	}
}

// askOrGiveUp is askInTurn for a request that no lease limits. A refusal is an error too.
func (c *cell) askOrGiveUp(ctx context.Context, r request) (*answer, error) {
	patient, cancel := context.WithTimeout(ctx, giveUpAfter)
	defer cancel()
	r.givesUp = true
	got, err := c.askInTurn(patient, r)
	switch {
	case err != nil && ctx.Err() == nil && patient.Err() != nil:
		return nil, because(ErrUnavailable, c.lastFailure())
	case err != nil:
		return nil, err
	case got.Error != nil:
		return nil, got.Error
	}
	return got, nil
}
