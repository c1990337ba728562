package holdfast

import "context"

// Publish sets a key that the cell deletes when this grant is released or its lease expires. The
// write is guarded like those of [Grant.Keys], whose later puts keep the key ephemeral until the
// grant deletes it. The cell rejects other puts without a lease. With [WithMinHold], the key stays
// as long as the lock does.
func (g *Grant) Publish(ctx context.Context, key, value string) error {
	_, err := g.commit(ctx, Txn{Publish: map[string]string{key: value}})
	return err
}

// Register announces this process under key while work runs, and again after a loss or an outage.
// It is [Client.Lead] for the election named key, with [Grant.Publish] before each call of work,
// and it stops, logs and fails as Lead does, except that it also retries a campaign that exceeds a
// quota. A second process with the same key waits for the first.
//
// To change the value, put it through the grant. Later terms publish the last value that was sent
// that way, unless the cell rejected it.
func (c *Client) Register(ctx context.Context, key, value string,
	work func(context.Context, *Grant) error, opts ...Option) error {
	// Check first, or a standby would learn of its mistake only when it is needed.
	err := putOf(key, value).check(nil)
	if work == nil {
		err = &Error{"invalidArgument", "Register needs a function to run"}
	}
	if err != nil {
		c.reportEnd(key, err.Error())
		return err
	}
	registration := &KeyValue{Key: key, Value: value}
	return c.lead(ctx, key, "", func(ctx context.Context, g *Grant) error {
		g.ephemeral.registration = registration
		if err := g.Publish(ctx, key, registration.Value); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		return work(ctx, g)
	}, opts, isUnavailableOrOverQuota)
}

// isUnavailableOrOverQuota treats a quota as temporary, because after an outage the lost sessions
// count against it until the cell expires them.
func isUnavailableOrOverQuota(err error) bool {
	return isUnavailable(err) || hasCode(err, "resourceExhausted")
}
