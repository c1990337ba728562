package holdfast

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
)

const (
	pauseBetweenCampaigns = time.Second
	leadHasEnded          = "Lead has ended, and won't campaign again"
	leftToExpire          = "the client is closed, but the work has not returned, so its lease is " +
		"left to expire"
)

// Lead campaigns as [Client.Campaign] does, calls work while the caller leads, and resigns once
// work has returned. After a loss or an outage it campaigns again, so work can run more than once.
// It returns nil when work has returned nil without a loss, and after a shutdown.
//
// To shut down, cancel ctx. A shutdown or a loss cancels the context that work receives. Work runs
// in the calling goroutine, and must wait for any goroutines that it starts. [Client.Close] shuts
// Lead down too, which then returns [ErrClosed].
//
// Lead returns an error of work if the cell confirms the resignation. Otherwise the error is
// logged, and counts as a loss. So does [ErrUnavailable], or the expired deadline of one of this
// package's requests, except during a shutdown. The error of the cancelled context is not a
// failure. After a panic, Lead resigns and the panic continues. It also returns any error of
// Campaign, but [ErrUnavailable] only if the cell was restored, so that the program can restart.
//
// Lead logs a warning if it ends for any reason other than a shutdown or a closed client, and if
// work hasn't returned one TTL after a loss.
func (c *Client) Lead(ctx context.Context, name, value string,
	work func(context.Context, *Grant) error, opts ...Option) error {
	return c.lead(ctx, name, value, work, opts, isUnavailable)
}

func isUnavailable(err error) bool { return errors.Is(err, ErrUnavailable) }

// lead retries a failed campaign if isTemporary accepts its error.
func (c *Client) lead(ctx context.Context, name, value string,
	work func(context.Context, *Grant) error, opts []Option, isTemporary func(error) bool,
) (err error) {
	c.leaders.enter()
	defer c.leaders.leave()
	hasReturned := false
	defer func() {
		if hasReturned {
			return
		}
		// recover returns nil for runtime.Goexit, which continues, and for panic(nil) before Go 1.21.
		err = errors.New("the work called runtime.Goexit or panic(nil)")
		cause, panicked := err.Error(), recover()
		if panicked != nil {
			cause = fmt.Sprint("panic: ", panicked)
		}
		c.reportEnd(name, printable(cause)+indented(string(debug.Stack())))
		if panicked != nil {
			panic(panicked)
		}
	}()
	failure, err := c.serveTerms(ctx, name, value, work, opts, isTemporary)
	hasReturned = true
	switch {
	case failure != nil:
		c.reportEnd(name, printable(fmt.Sprint("the work failed: ", failure)))
		return failure
	case err != nil && !errors.Is(err, ErrClosed):
		c.reportEnd(name, printable(strings.TrimPrefix(err.Error(), "holdfast: ")))
	case err == nil && ctx.Err() == nil:
		c.reportEnd(name, "the work returned")
	}
	return err
}

// reportEnd waits briefly for the logger, because the program may exit as soon as Lead returns.
func (c *Client) reportEnd(name, cause string) {
	c.cell.log.electionLine(name, leadHasEnded+": "+cause)
	c.cell.log.waitUntilWritten()
}

// indented puts each line of a stack trace on a new, indented line.
func indented(trace string) string {
	var out strings.Builder
	for _, line := range strings.Split(strings.TrimSpace(trace), "\n") {
		out.WriteString("\n  " + printable(strings.ReplaceAll(line, "\t", "  ")))
	}
	return out.String()
}

// serveTerms returns the failure of the work or the error of a campaign that ends Lead, if any.
func (c *Client) serveTerms(ctx context.Context, name, value string,
	work func(context.Context, *Grant) error, opts []Option, isTemporary func(error) bool,
) (failure, err error) {
	if work == nil {
		return nil, &Error{"invalidArgument", "Lead needs a function to run"}
	}
	for ctx.Err() == nil {
		g, err := c.Campaign(ctx, name, value, opts...)
		switch {
		case err == nil:
			isFinished, failure := c.serveTerm(ctx, name, g, work)
			if failure != nil || isFinished && !c.leaders.isClosing() {
				return failure, nil
			}
		case ctx.Err() != nil:
			return nil, nil
		case isTemporary(err) && !errors.Is(err, errReplaced):
			c.cell.log.election(name, "the campaign failed, and will be retried", err)
		default:
			return nil, err
		}
		select {
		case <-time.After(pauseBetweenCampaigns):
		case <-ctx.Done():
		case <-c.leaders.closing.Done(): // the next campaign reports the closure
		}
	}
	return nil, nil
}

// serveTerm runs the work, and resigns. isFinished is false if the term counts as lost.
func (c *Client) serveTerm(ctx context.Context, name string, g *Grant,
	work func(context.Context, *Grant) error) (isFinished bool, failure error) {
	defer g.Release() // for a panic or runtime.Goexit
	failure = c.runLeaderWork(ctx, name, g, work)
	// Held can't classify a failure: after a forced release, a fenced write fails before the client
	// notices the loss.
	switch err := g.Release(); {
	case err == nil && isOutage(failure) && !c.isShuttingDown(ctx):
		c.cell.log.election(name, "the work failed in an outage, and will run again", failure)
		return false, nil
	case err == nil:
		return true, failure
	case failure != nil:
		c.cell.log.election(name, "the work failed in a term that counts as lost", failure)
		return false, nil
	case errors.Is(err, ErrLost):
		return false, nil
	default:
		c.cell.log.election(name, "the resignation is unconfirmed", err)
		return true, nil
	}
}

func (c *Client) isShuttingDown(ctx context.Context) bool {
	return ctx.Err() != nil || c.leaders.isClosing()
}

func isOutage(err error) bool { return isUnavailable(err) || errors.Is(err, errRequestTimeout) }

// runLeaderWork returns the work's error, unless that only reports the cancellation.
func (c *Client) runLeaderWork(ctx context.Context, name string, g *Grant,
	work func(context.Context, *Grant) error) error {
	g.isWorking.Store(true) // before the check, so that Close never resigns under the work
	defer g.isWorking.Store(false)
	if c.isShuttingDown(ctx) || !g.Held() {
		return nil
	}
	returned := make(chan struct{})
	defer close(returned)
	go c.warnIfOverdue(name, g, returned)
	term, cancel := context.WithCancel(g.ctx)
	defer cancel()
	go func() {
		select {
		case <-ctx.Done():
		case <-c.leaders.closing.Done():
		case <-term.Done():
		}
		cancel()
	}()
	err := work(grantContext{term, g}, g)
	if errors.Is(err, term.Err()) || errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// warnIfOverdue warns once if the work hasn't returned one TTL after the grant was last held.
func (c *Client) warnIfOverdue(name string, g *Grant, returned <-chan struct{}) {
	select {
	case <-g.ctx.Done():
	case <-returned:
		return
	}
	ttl := g.session.lease.ttl
	overdue := time.NewTimer(ttl)
	defer overdue.Stop()
	select {
	case <-overdue.C:
		c.cell.log.electionLine(name, fmt.Sprintf("the leadership ended %g s ago, but the work has "+
			"not returned, and may overlap with the next leader's", ttl.Seconds()))
	case <-returned:
	}
}
