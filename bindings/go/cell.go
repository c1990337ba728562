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
	firstPause  = 10 * time.Millisecond
	// So many sessions open or close at once. A larger burst would slow the answers down, and each
	// slow answer brings further tries.
	maxOpenings = 64
)

// cell sends requests to the endpoints, and knows which cell they belong to.
type cell struct {
	endpoints []*endpoint
	ctx       context.Context // ends with the client, and with it all requests
	cancel    context.CancelFunc
	openings  chan struct{}
	log       *logger
	owner     fields

	mutex     sync.Mutex
	preferred target // gave the last answer
	failure   error  // of the last try, unless an answer has come since
	id        string // empty until a survey has confirmed it
	survey    *survey
}

type request struct {
	method, path string
	body         fields
	ttl          time.Duration
	wait         time.Duration       // for so long the node may keep the request on purpose
	check        func(*answer) error // an answer that fails it counts as none
	givesUp      bool                // when every address refuses TLS
	// Only for a request that opens a session. It gets the answers that don't count.
	unused func(*answer)
}

type outcome struct {
	target
	answer *answer
	err    error
}

func newCell(config Config) (*cell, error) {
	config = config.withEnvironment()
	if len(config.Endpoints) == 0 {
		return nil, errors.New("holdfast: no endpoints: set Config.Endpoints or HOLDFAST_ENDPOINTS")
	}
	credentials, err := newCredentials(config)
	if err != nil {
		return nil, fmt.Errorf("holdfast: %w", err)
	}
	c := &cell{openings: make(chan struct{}, maxOpenings), log: newLogger(config), owner: thisProcess()}
	for _, text := range config.Endpoints {
		e, err := newEndpoint(text, credentials)
		if err != nil {
			return nil, fmt.Errorf("holdfast: %w", err)
		}
		if e.url.Scheme == "http" && e.socket == "" && credentials.current() != nil {
			c.log.write(e.url.Redacted() + " is used without TLS, although TLS is configured: write https://")
		}
		c.endpoints = append(c.endpoints, e)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

func (c *cell) close() {
	c.cancel()
	for _, e := range c.endpoints {
		e.connections().CloseIdleConnections()
	}
}

func (c *cell) targets() (all []target) {
	for _, e := range c.endpoints {
		all = append(all, e.targets(c.ctx)...)
	}
	return all
}

func (c *cell) lastFailure() error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.failure
}

// next gives the target after the last one of a request, or the preferred one for its first try.
func (c *cell) next(last target) target {
	step := 1
	if last.endpoint == nil {
		c.mutex.Lock()
		last, step = c.preferred, 0
		c.mutex.Unlock()
	}
	all := c.targets()
	for i, each := range all {
		if each == last {
			return all[(i+step)%len(all)]
		}
	}
	return all[0]
}

// ask sends overlapping tries until the cell answers one, or ctx ends. It gives no try up before
// that: a slow answer may be the only one.
func (c *cell) ask(ctx context.Context, r request) (*answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	outcomes := make(chan outcome)
	failures := map[target]error{}
	every, pause := shorter(r.ttl/20, time.Second), firstPause
	var last target
	for due := now(); ctx.Err() == nil; {
		if now() >= due {
			last, due = c.next(last), now()+r.wait+every
			go c.try(ctx, last, r, outcomes)
		}
		timer := time.NewTimer(due - now())
		select {
		case <-ctx.Done():
		case <-timer.C:
		case got := <-outcomes:
			timer.Stop()
			c.note(got)
			if got.err == nil {
				return got.answer, nil
			}
			failures[got.target] = got.err
			if refusal := c.refusedEverywhere(failures); refusal != nil && r.givesUp {
				return nil, because(ErrUnavailable, refusal)
			}
			due, pause = shorter(due, now()+pause), shorter(2*pause, every)
		}
		timer.Stop()
	}
	return nil, because(ctx.Err(), c.lastFailure())
}

func (c *cell) try(ctx context.Context, t target, r request, outcomes chan<- outcome) {
	own := ctx
	if r.unused != nil { // it outlasts the request, so that its lease can be closed
		var cancel context.CancelFunc
		own, cancel = context.WithTimeout(c.ctx, giveUpAfter)
		defer cancel()
	}
	got, err := t.try(own, r.method, r.path, r.body)
	if err == nil && r.check != nil {
		if err = r.check(got); err != nil {
			err = &answerError{t.url.Host, err}
		}
	}
	counts := false
	if ctx.Err() == nil {
		select {
		case outcomes <- outcome{t, got, err}:
			counts = err == nil
		case <-ctx.Done():
		}
	}
	if !counts && got != nil && r.unused != nil {
		r.unused(got)
	}
}

func (c *cell) note(got outcome) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.failure = got.err; got.err == nil {
		c.preferred = got.target
	}
}

// refusedEverywhere gives a TLS error if no target can be reached, since waiting won't mend that.
func (c *cell) refusedEverywhere(failures map[target]error) (refusal error) {
	for _, t := range c.targets() {
		var answered *answerError
		if failures[t] == nil || errors.As(failures[t], &answered) {
			return nil
		}
		if isTLSRefusal(failures[t]) {
			refusal = failures[t]
		}
	}
	return refusal
}

// askInTurn is ask for the requests that open and close sessions.
func (c *cell) askInTurn(ctx context.Context, r request) (*answer, error) {
	select {
	case c.openings <- struct{}{}:
		defer func() { <-c.openings }()
		return c.ask(ctx, r)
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

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}
