package holdfast

import (
	"fmt"
	"time"
	"unicode/utf8"
)

const (
	defaultTTL     = 10 * time.Second
	longestMaxHold = 365 * 24 * time.Hour
)

// An Option configures a call of [Client.Lock], [Client.TryLock], [Client.Campaign], [Client.Lead]
// or [Client.Register].
type Option func(*options)

type options struct {
	terms
	names             []string
	shared            bool
	capacity, permits int
	reason            string
	maxHold           time.Duration
	kind              string // the first lock's kind; if empty, the cell infers it
	value             any    // a candidate's value, in its JSON form
}

// WithTTL sets how long the lock outlives a crashed holder: 500 ms to 24 h, by default 10 s.
func WithTTL(ttl time.Duration) Option { return func(o *options) { o.ttl = ttl } }

// WithShared acquires all the locks in shared mode, which admits other shared holders.
func WithShared() Option { return func(o *options) { o.shared = true } }

// WithNames acquires additional locks in the same request: either all are granted, or none.
func WithNames(names ...string) Option {
	return func(o *options) { o.names = append(o.names, names...) }
}

// WithCapacity makes the first name a semaphore with this capacity. Other names remain locks.
func WithCapacity(capacity int) Option { return func(o *options) { o.capacity = capacity } }

// WithPermits sets how many permits of a semaphore to acquire. The default is one.
func WithPermits(permits int) Option { return func(o *options) { o.permits = permits } }

// WithReason sets the reason for holding the lock, which other clients can see.
func WithReason(reason string) Option { return func(o *options) { o.reason = reason } }

// WithMinHold keeps the lock held for this long after the grant, even after a release or crash.
func WithMinHold(least time.Duration) Option { return func(o *options) { o.minHold = least } }

// WithMaxHold limits how long the lock is held. The grant then counts as lost, and the client
// releases it without waiting for the work to stop. The maximum is 365 days; 0 means no limit.
func WithMaxHold(most time.Duration) Option { return func(o *options) { o.maxHold = most } }

func newOptions(name string, given []Option) (*options, error) {
	o := &options{terms: terms{ttl: defaultTTL}, names: []string{name}, permits: 1}
	for _, apply := range given {
		apply(o)
	}
	for _, each := range o.names {
		if err := checkName(each); err != nil {
			return nil, err
		}
	}
	if o.maxHold < 0 || o.maxHold > longestMaxHold {
		return nil, &Error{"invalidArgument",
			fmt.Sprintf("the maximum hold is %v, and must be 0 (no limit) to 365 days", o.maxHold)}
	}
	return o, o.check()
}

func checkName(name string) error {
	if !utf8.ValidString(name) { // JSON encoding would replace the invalid bytes
		return &Error{"invalidArgument", fmt.Sprintf("the name %q must be UTF-8", name)}
	}
	return nil
}

// check validates only the TTL, from which the patience derives. The cell validates the rest.
func (t terms) check() error {
	if t.ttl < 500*time.Millisecond || t.ttl > 24*time.Hour {
		return &Error{"invalidArgument", fmt.Sprintf("the TTL is %v, and must be 500ms to 24h", t.ttl)}
	}
	return nil
}

func (o *options) body(wait bool) *change {
	locks := make([]lockRequest, len(o.names))
	for i, name := range o.names {
		if locks[i] = (lockRequest{Name: name, Permits: 1}); o.shared {
			locks[i].Mode = "shared"
		}
	}
	locks[0].Kind, locks[0].Capacity, locks[0].Permits = o.kind, o.capacity, o.permits
	return &change{Locks: locks, Wait: wait, Reason: o.reason, Value: o.value}
}
