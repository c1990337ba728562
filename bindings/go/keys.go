package holdfast

import (
	"context"
	"net/url"
)

// KeyValue is a key at one moment.
type KeyValue struct {
	Key string
	// Value is the exact bytes, which need not be UTF-8.
	Value string
	// Revision identifies the key's last change, for [Txn]. It is never 0.
	Revision uint64
}

// Keys reads and writes the cell's keys. It is safe for concurrent use.
//
// Reads are linearizable, open no session, and use only the client's own cell. Get and List return
// [ErrUnavailable] if that cell doesn't respond for 30 s.
type Keys struct {
	client *Client
	grant  *Grant // nil if writes are not guarded
}

// Keys returns the cell's keys. Work that runs under a lock should use [Grant.Keys] instead.
func (c *Client) Keys() *Keys { return &Keys{client: c} }

// Keys returns the cell's keys, with guarded writes: the cell applies them only while this grant
// holds all of its locks. They run one at a time, and return [ErrLost] after a loss or a release.
// Reads are not guarded.
func (g *Grant) Keys() *Keys { return &Keys{client: g.client, grant: g} }

// Get returns the key, or nil if it doesn't exist.
func (k *Keys) Get(ctx context.Context, key string) (*KeyValue, error) {
	var found *KeyValue
	err := k.read(ctx, key, func(ctx context.Context) error {
		got, err := k.askOrGiveUp(ctx, keysRead("/v1/key?name="+url.QueryEscape(key),
			func(got *keysAnswer) bool { return got.Key == key }))
		if err == nil {
			found = &KeyValue{key, string(got.keys.Value), got.keys.Revision}
		} else if hasCode(err, "notFound") {
			return nil
		}
		return err
	})
	return found, err
}

// List returns the keys whose names begin with prefix, as they were at one moment, sorted by name.
// It omits those that the caller may not read. It returns an [Error] if no name can have the
// prefix, or if the caller may read none under it.
func (k *Keys) List(ctx context.Context, prefix string) ([]KeyValue, error) {
	m := &mirror{prefix: prefix, ask: k.askOrGiveUp}
	if err := k.read(ctx, prefix, m.load); err != nil {
		return nil, err
	}
	return m.keys, nil
}

// Put sets the key, and returns its new revision. It retries and fails as [Keys.Commit] does.
func (k *Keys) Put(ctx context.Context, key, value string) (uint64, error) {
	revisions, err := k.Commit(ctx, putOf(key, value))
	return revisions[key], err
}

// Delete deletes the key, if it exists. It retries and fails as [Keys.Commit] does.
func (k *Keys) Delete(ctx context.Context, key string) error {
	_, err := k.Commit(ctx, Txn{Delete: []string{key}})
	return err
}

// Commit applies the transaction at most once, and returns the new revision of each written key.
// It changes nothing if a condition is false, and returns [ErrConflict], or if the transaction
// exceeds a limit, and returns an [Error] that states the limit.
//
// A client's write is retried for 30 s, and a grant's until the grant ends. After [ErrUnavailable],
// [ErrLost], [ErrClosed] or the error of ctx, the transaction may have been applied.
func (k *Keys) Commit(ctx context.Context, t Txn) (map[string]uint64, error) {
	if k.grant != nil {
		return k.grant.commit(ctx, t)
	}
	return k.client.commit(ctx, t)
}

func (k *Keys) read(ctx context.Context, name string, call func(context.Context) error) error {
	if err := checkKeyName(name); err != nil {
		return err
	}
	return k.client.read(ctx, name, call)
}

// asker sends a read to the client's own cell, and returns a rejection as an error.
type asker func(context.Context, request) (*answer, error)

// askOrGiveUp is the asker of Get and List.
func (k *Keys) askOrGiveUp(ctx context.Context, r request) (*answer, error) {
	c := k.client.cell
	r.givesUp = true
	got, err := c.askWithinLimit(ctx, r)
	if err != nil {
		return nil, err
	}
	// The rejection notFound is a result too, so it must not come from another cell.
	if err := c.confirmOrigin(ctx, got); err != nil {
		return nil, err
	}
	if got.Error != nil {
		return nil, got.Error
	}
	return got, nil
}
