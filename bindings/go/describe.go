package holdfast

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// LockInfo is the state of a lock at one moment. A free lock has no holders.
type LockInfo struct {
	Holders []Holder // in the order in which they were granted
	Waiters int
}

// Holder describes one current holder of a lock.
type Holder struct {
	Token  uint64
	Owner  Owner
	Reason string
}

// Describe returns a lock's holders and number of waiters. These may change at any time, so only a
// [Grant] allows a write. It reads and fails as [Client.Leader] does.
func (c *Client) Describe(ctx context.Context, name string) (LockInfo, error) {
	got, err := c.readLock(ctx, name)
	if err != nil {
		return LockInfo{}, err
	}
	info := LockInfo{Waiters: got.WaiterCount}
	for _, h := range got.Holders {
		info.Holders = append(info.Holders, Holder{h.Token, h.Owner.Owner, h.Owner.Reason})
	}
	return info, nil
}

// readLock reads a lock from the client's own cell.
func (c *Client) readLock(ctx context.Context, name string) (got *answer, _ error) {
	err := c.read(ctx, name, func(ctx context.Context) (err error) {
		if got, err = c.cell.askOrGiveUp(ctx, lockRead(name)); err != nil {
			return err
		}
		return c.cell.confirmOrigin(ctx, got)
	})
	return got, err
}

// read runs a call that needs no session. Close cancels the call, which then returns ErrClosed.
func (c *Client) read(ctx context.Context, name string, call func(context.Context) error) error {
	if err := checkName(name); err != nil {
		return err
	}
	if c.ctx.Err() != nil {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := c.untilClosed(ctx)
	defer cancel()
	err := call(ctx)
	if err != nil && c.ctx.Err() != nil {
		return ErrClosed
	}
	return err
}

func lockRead(name string) request {
	return request{
		method: http.MethodGet, path: "/v1/lock?name=" + url.QueryEscape(name), ttl: defaultTTL,
		check: func(got *answer) error {
			if got.Error == nil && got.Name != name { // an empty response is not a free lock
				return errors.New("the response doesn't describe the requested lock")
			}
			return nil
		},
	}
}
