package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

const (
	// No key starts with a slash, so this listing returns only the revision, and needs no permission.
	cursorPath = "/v1/keys?prefix=%2F&limit=1"
	// This many events fit into maxAnswerBytes, even if JSON escapes every byte of their values.
	eventsPerPoll = 16
)

// Observe calls onChange with the current leader of name, and again whenever the leader or its
// value changes. The argument is nil while there is no leader, and is otherwise what
// [Client.Leader] returns.
//
// Observe blocks, and calls onChange in the caller's goroutine. After each change it reads the
// latest state, so it may skip a state that is brief or that passes while onChange runs. It never
// reports an older term after a newer one. While the client's cell is unavailable, Observe keeps
// retrying and doesn't call onChange. It logs one warning after 30 s without a response.
//
// The error is never nil. It matches ctx.Err() once ctx is done, and [ErrClosed] once the client is
// closed. It is an [Error] if the cell rejects the request, as for an invalid name or a missing
// permission. It is [ErrUnavailable] if for 30 s only other cells respond, as after a restore.
// Before the first call of onChange, that can also mean that TLS is refused, or that a new client's
// endpoints lead to two cells.
func (c *Client) Observe(ctx context.Context, name string, onChange func(*Leader)) error {
	o := &observer{client: c, name: name, onChange: onChange}
	return c.read(ctx, name, o.run)
}

// observer is the state of one call of Observe. It uses events only as a signal to read the lock.
type observer struct {
	client   *Client
	name     string
	onChange func(*Leader)

	hasReported bool
	last        Leader // the zero value if there was no leader
}

func (o *observer) run(ctx context.Context) error {
	for {
		// The sleeps below are measured from this time, so they delay only an iteration that ends
		// quickly.
		began := now()
		switch err := o.follow(ctx); {
		case err == nil:
			sleep(ctx, began+shortWait-now())
		case hasCode(err, "compacted"):
			sleep(ctx, began+patienceFor(defaultTTL)-now())
		default:
			return err
		}
	}
}

// follow gets an event cursor, and reports changes until it needs a new one. It returns nil if the
// cursor has fallen behind, since a new cursor is cheaper than reading the backlog.
func (o *observer) follow(ctx context.Context) error {
	// The cursor comes first, so that any change after the read of the lock has a later revision.
	cursor, err := o.newCursor(ctx)
	if err != nil {
		return err
	}
	for mayHaveChanged := true; ; {
		if mayHaveChanged {
			if err := o.report(ctx); err != nil {
				return err
			}
		}
		page, err := o.poll(ctx, cursor)
		if err != nil || page.More {
			return err
		}
		if len(page.Items) == 0 {
			sleep(ctx, page.sent+shortWait-now()) // don't spin if the poll returns without waiting
		}
		// A new cell's revision is 0, and a poll from cursor 0 omits compacted events without an
		// error. After such a poll, read the lock even if no event arrived.
		cursor, mayHaveChanged = page.Upto, len(page.Items) > 0 || cursor == "0"
	}
}

func (o *observer) newCursor(ctx context.Context) (string, error) {
	got, err := o.ask(ctx, request{method: http.MethodGet, path: cursorPath, ttl: defaultTTL,
		check: func(got *answer) error { return checkCursor(got, got.Revision) }})
	if err != nil {
		return "", err
	}
	return got.Revision, nil
}

func (o *observer) poll(ctx context.Context, cursor string) (*answer, error) {
	return o.ask(ctx, request{
		method: http.MethodGet, ttl: defaultTTL,
		path: fmt.Sprintf("/v1/events?name=%s&after=%s&limit=%d",
			url.QueryEscape(o.name), url.QueryEscape(cursor), eventsPerPoll),
		wait:  longestWait,
		check: func(got *answer) error { return checkCursor(got, got.Upto) },
	})
}

func checkCursor(got *answer, cursor string) error {
	if got.Error == nil && cursor == "" {
		return errors.New("the response has no revision")
	}
	return nil
}

// report reads the lock, and calls onChange if its state differs from the last one reported.
func (o *observer) report(ctx context.Context) error {
	got, err := o.ask(ctx, lockRead(o.name))
	if err != nil {
		return err
	}
	var state Leader
	leader := got.leader()
	if leader != nil {
		state = *leader
	}
	if o.hasReported && state.Token == o.last.Token && state.Value == o.last.Value {
		return nil
	}
	o.hasReported, o.last = true, state
	o.onChange(leader)
	return nil
}

func (o *observer) ask(ctx context.Context, r request) (*answer, error) {
	return o.client.askAsObserver(ctx, o.name, o.hasReported, r)
}

// askAsObserver retries a read until the client's own cell responds, or other cells have replaced
// it. It returns a rejection as an error.
func (c *Client) askAsObserver(
	ctx context.Context, name string, hasReported bool, r request,
) (*answer, error) {
	if err := ctx.Err(); err != nil { // it expired in the callback or in a pause, not in a request
		return nil, err
	}
	// Before the first report, a TLS error suggests misconfiguration. Later it counts as an outage.
	r.givesUp = !hasReported
	defer afterFunc(giveUpAfter, func() { c.cell.log.unanswered(name, c.cell.describeOutage()) }).Stop()
	var got *answer
	err := c.cell.others.unlessReplaced(ctx, false, func(ctx context.Context) (err error) {
		got, err = c.cell.ask(ctx, c.ctx, r)
		return err
	})
	if err != nil {
		return nil, err
	}
	if got.Error != nil {
		return nil, got.Error
	}
	return got, c.cell.confirmOrigin(ctx, got)
}
