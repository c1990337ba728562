package holdfast

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// LockInfo is the state of a lock at one moment. A free lock has no holders.
type LockInfo struct {
	Holders []Holder // in the order of their grants
	Waiters int
}

// Holder is one hold of a lock, by any client.
type Holder struct {
	Token  uint64
	Owner  Owner
	Reason string
}

// Describe says who holds a lock, and how many wait for it. That may change at once, so only a
// [Grant] allows a write. It returns [ErrUnavailable] if the cell doesn't answer for 30 s.
func (c *Client) Describe(ctx context.Context, name string) (LockInfo, error) {
	if err := checkName(name); err != nil {
		return LockInfo{}, err
	}
	if c.ctx.Err() != nil {
		return LockInfo{}, ErrClosed
	}
	ctx, cancel := untilEither(ctx, c.ctx)
	defer cancel()
	got, err := c.cell.askOrGiveUp(ctx, request{
		method: http.MethodGet, path: "/v1/lock?name=" + url.QueryEscape(name), ttl: defaultTTL,
		acceptsAnyCell: true,
		check: func(got *answer) error {
			if got.Error == nil && got.Name != name { // a gateway's {} must not read as "free"
				return errors.New("the answer doesn't describe the lock")
			}
			return nil
		},
	})
	if err != nil && c.ctx.Err() != nil {
		return LockInfo{}, ErrClosed
	}
	if err != nil {
		return LockInfo{}, err
	}
	info := LockInfo{Waiters: got.WaiterCount}
	for _, h := range got.Holders {
		info.Holders = append(info.Holders, Holder{h.Token, h.Owner.Owner, h.Owner.Reason})
	}
	return info, nil
}
