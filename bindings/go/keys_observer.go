package holdfast

import "context"

// Observe calls onChange with what [Keys.List] returns, even if that is empty, and again after
// changes. It may skip a state, but never the last one, and it never shows part of a transaction or
// goes back to an earlier state. Each call gets a new slice, which onChange may keep or modify.
//
// Observe blocks, and calls onChange in the caller's goroutine. It treats an outage as
// [Client.Observe] does, and returns the same errors, or the first error of onChange.
func (k *Keys) Observe(ctx context.Context, prefix string, onChange func([]KeyValue) error) error {
	if onChange == nil {
		return &Error{"invalidArgument", "Observe needs a function to call"}
	}
	o := &keysObserver{client: k.client, prefix: prefix, onChange: onChange}
	return k.read(ctx, prefix, o.run)
}

// keysObserver is the state of one call of Keys.Observe.
type keysObserver struct {
	client   *Client
	prefix   string
	onChange func([]KeyValue) error

	hasReported bool
	last        []uint64 // the revisions of the reported keys
}

func (o *keysObserver) run(ctx context.Context) error {
	m := &mirror{prefix: o.prefix, ask: o.ask}
	err := m.load(ctx)
	for err == nil {
		if err = o.report(m.keys); err == nil {
			err = m.follow(ctx)
		}
	}
	return err
}

// report calls onChange if the keys differ from those last reported.
func (o *keysObserver) report(keys []KeyValue) error {
	if o.hasReported && areSame(keys, o.last) {
		return nil
	}
	o.hasReported, o.last = true, o.last[:0]
	for i := range keys {
		o.last = append(o.last, keys[i].Revision)
	}
	return o.onChange(append([]KeyValue{}, keys...))
}

// areSame compares only revisions, because a revision identifies one put of one key.
func areSame(keys []KeyValue, revisions []uint64) bool {
	if len(keys) != len(revisions) {
		return false
	}
	for i := range keys {
		if keys[i].Revision != revisions[i] {
			return false
		}
	}
	return true
}

func (o *keysObserver) ask(ctx context.Context, r request) (*answer, error) {
	return o.client.askAsObserver(ctx, o.prefix, o.hasReported, r)
}
