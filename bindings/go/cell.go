package holdfast

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	giveUpAfter = 30 * time.Second
	// The limit on concurrent requests that open or close sessions. In a larger burst, an opening
	// could take longer than its TTL.
	maxOpenings = 64
)

// cell sends requests to the endpoints, and tracks which cell they belong to.
type cell struct {
	endpoints     []*endpoint
	hasMixedKinds bool            // the endpoints include both unix sockets and TCP
	ctx           context.Context // cancelled when the client closes, which cancels all requests
	cancel        context.CancelFunc
	openings      chan struct{}
	credentials   *credentials
	main, bulk    *streams // large transfers have their own streams, so that they delay no renewal
	others        otherCells
	renewer       *renewer
	log           *logger
	owner         fields
	named         string // the cell ID pinned with cell:ID, or empty

	mutex   sync.Mutex // a set's mutex may be held while this one is taken, but not the reverse
	failure error      // the last attempt's error, cleared by a usable response
	outage  outage     // each address's failure, cleared with failure
	id      string     // the cell's ID; empty until a survey has confirmed it
	survey  *survey
	restore restoreCheck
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
	c := &cell{openings: make(chan struct{}, maxOpenings), credentials: credentials,
		log: newLogger(config), owner: thisProcess(), named: named}
	c.main, c.bulk, c.renewer = newStreams(c), newStreams(c), newRenewer(c)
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
	for _, e := range c.endpoints {
		c.hasMixedKinds = c.hasMixedKinds || (e.socket == "") != (c.endpoints[0].socket == "")
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

func (c *cell) close() {
	c.cancel()
	c.reviewStreams()
}

func (c *cell) reviewStreams() {
	c.main.reviewNow()
	c.bulk.reviewNow()
}

func (c *cell) lastFailure() error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.failure
}

func (c *cell) noteAnswer() {
	c.others.noteOwnCell()
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.failure, c.outage = nil, nil
}

func (c *cell) noteFailure(t target, err error) {
	c.others.noteFailure(err)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.outage = c.outage.with(t, err)
	// Keep an earlier error about another cell, which tells the user more than a later failure
	// does.
	if isForeign(err) || !isForeign(c.failure) {
		c.failure = err
	}
}

// askInTurn sends a request that opens or closes a session, within the limit of maxOpenings.
func (c *cell) askInTurn(ctx context.Context, r request) (*answer, error) {
	select {
	case c.openings <- struct{}{}:
		defer func() { <-c.openings }()
		return c.ask(ctx, ctx, r)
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
