package holdfast

import (
	"context"
	"unicode/utf8"
)

const electionKind = "election"

// Leader is the leader of an election at one moment.
type Leader struct {
	// Value is the exact bytes that the leader has published, which need not be UTF-8.
	Value string
	// Token identifies the term. It is a fencing token, and is greater for each new leader.
	Token uint64
	// Owner is the leader's process, and Reason is what it passed to [WithReason].
	Owner  Owner
	Reason string
}

// Campaign waits until the caller is elected leader of name, and publishes value for its term.
// Releasing the grant resigns. The grant's context is cancelled when the caller resigns or loses
// the leadership. As with [Client.Lock], ctx limits only the wait. It returns [ErrUnavailable] if
// for 30 s only a restored copy of the client's cell responds.
//
// An election has one leader and one name, so [WithShared], [WithNames], [WithCapacity] and
// [WithPermits] cause an [Error] with the code invalidArgument. So does a name that is in use as a
// lock or a semaphore.
func (c *Client) Campaign(ctx context.Context, name, value string, opts ...Option) (*Grant, error) {
	o, err := newOptions(name, opts)
	if err != nil {
		return nil, err
	}
	if o.shared || len(o.names) > 1 || o.capacity != 0 || o.permits != 1 {
		return nil, &Error{"invalidArgument", "an election has one leader and one name, so " +
			"Campaign doesn't accept WithShared, WithNames, WithCapacity or WithPermits"}
	}
	o.kind, o.value = electionKind, value
	if !utf8.ValidString(value) { // a JSON string would replace the invalid bytes
		o.value = fields{"base64": []byte(value)}
	}
	if c.leaders.isClosing() {
		return nil, ErrClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-c.leaders.closing.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	var g *Grant
	err = c.cell.others.unlessReplaced(ctx, true, func(ctx context.Context) (err error) {
		g, err = c.acquire(ctx, o, true)
		return err
	})
	if err != nil && c.leaders.isClosing() {
		return nil, ErrClosed
	}
	return g, err
}

// Leader returns the current leader of name, or nil if there is none. A lock or a semaphore has no
// leader. The leader may change at any time, so only a [Grant] allows a write.
//
// Leader opens no session, and reads only from the client's own cell. It returns [ErrUnavailable]
// if that cell doesn't respond for 30 s, or if a new client's endpoints lead to two cells.
func (c *Client) Leader(ctx context.Context, name string) (*Leader, error) {
	got, err := c.readLock(ctx, name)
	if err != nil {
		return nil, err
	}
	return got.leader(), nil
}

func (a *answer) leader() *Leader {
	if a.Kind != electionKind || len(a.Holders) == 0 {
		return nil
	}
	h := a.Holders[0]
	leader := &Leader{Value: a.Value, Token: h.Token, Owner: h.Owner.Owner, Reason: h.Owner.Reason}
	if a.ValueBase64 != nil {
		leader.Value = string(a.ValueBase64)
	}
	return leader
}

// confirmOrigin binds the client to the cell that served its first read, as a first lock would.
func (c *cell) confirmOrigin(ctx context.Context, got *answer) error {
	if got.stream == nil || got.origin == noCell { // the client was rejected, or the node is new
		return nil
	}
	return c.confirm(ctx, got.origin, got.stream.set)
}
