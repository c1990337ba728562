package holdfast

import (
	"context"
	"errors"
	"time"
)

const pauseBetweenCampaigns = time.Second

// Lead campaigns as [Client.Campaign] does, calls work while the caller leads, and resigns once
// work has returned. After a loss or an outage it campaigns again, so work can run more than once.
// It returns nil when work has returned nil without a loss, and after a shutdown.
//
// To shut down, cancel ctx. A shutdown or a loss cancels the context that work receives. Work runs
// in the calling goroutine, and must wait for any goroutines that it starts. Close the client only
// after Lead has returned, because closing resigns immediately.
//
// Lead returns an error of work if the cell confirms the resignation. Otherwise the error is
// logged, and counts as a loss. The error of the cancelled context is not a failure. After a panic,
// Lead resigns and the panic continues. It also returns [ErrClosed], and any other error of
// Campaign except [ErrUnavailable].
func (c *Client) Lead(ctx context.Context, name, value string,
	work func(context.Context, *Grant) error, opts ...Option) error {
	if work == nil {
		return &Error{"invalidArgument", "Lead needs a function to run"}
	}
	for ctx.Err() == nil {
		g, err := c.Campaign(ctx, name, value, opts...)
		switch {
		case err == nil:
			if isFinished, failure := c.serveTerm(ctx, name, g, work); isFinished {
				return failure
			}
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrUnavailable):
			c.cell.log.election(name, "the campaign failed, and will be retried", err)
		default:
			return err
		}
		select {
		case <-time.After(pauseBetweenCampaigns):
		case <-ctx.Done():
		case <-c.ctx.Done(): // the next campaign reports the closure
		}
	}
	return nil
}

// serveTerm runs the work, and resigns. isFinished is false if the term counts as lost.
func (c *Client) serveTerm(ctx context.Context, name string, g *Grant,
	work func(context.Context, *Grant) error) (isFinished bool, failure error) {
	defer g.Release() // for a panic or runtime.Goexit
	if ctx.Err() == nil && g.Held() {
		failure = runLeaderWork(ctx, g, work)
	}
	// Held can't classify a failure: after a forced release, a fenced write fails before the client
	// notices the loss.
	switch err := g.Release(); {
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

// runLeaderWork returns the work's error, unless that only reports the cancellation.
func runLeaderWork(ctx context.Context, g *Grant, work func(context.Context, *Grant) error) error {
	term, cancel := context.WithCancel(g.ctx)
	defer cancel()
	go func() {
		select {
		case <-ctx.Done():
			cancel()
		case <-term.Done():
		}
	}()
	err := work(grantContext{term, g}, g)
	if errors.Is(err, term.Err()) || errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}
