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

// An Option changes what [Client.Lock], [Client.TryLock] and [Client.Campaign] ask for.
type Option func(*options)

type options struct {
	terms
	names             []string
	shared            bool
	capacity, permits int
	reason            string
	maxHold           time.Duration
	kind              string // of the first name; empty lets the cell infer it
	value             any    // of a candidate, in its JSON form
}

// WithTTL says how long the lock outlives a holder that dies: 500 ms to a day, by default 10 s.
func WithTTL(ttl time.Duration) Option { return func(o *options) { o.ttl = ttl } }

// WithShared takes every name together with other shared holders.
func WithShared() Option { return func(o *options) { o.shared = true } }

// WithNames takes further locks in the same request: all of them, or none.
func WithNames(names ...string) Option {
	return func(o *options) { o.names = append(o.names, names...) }
}

// WithCapacity makes the first name a semaphore with so many permits. Further names stay locks.
func WithCapacity(capacity int) Option { return func(o *options) { o.capacity = capacity } }

// WithPermits takes so many permits of a semaphore, by default one.
func WithPermits(permits int) Option { return func(o *options) { o.permits = permits } }

// WithReason tells those who wait what the lock is held for.
func WithReason(reason string) Option { return func(o *options) { o.reason = reason } }

// WithMinHold keeps the lock taken for so long after its grant, even after a release or a crash.
func WithMinHold(least time.Duration) Option { return func(o *options) { o.minHold = least } }

// WithMaxHold ends the hold so long after its grant: the grant is lost, and then the client releases
// the lock, without waiting for the work to stop. It is at most 365 days; 0 means no limit.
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
	if !utf8.ValidString(name) { // JSON would turn it into another name
		return &Error{"invalidArgument", fmt.Sprintf("the name %q must be UTF-8", name)}
	}
	return nil
}

// check leaves the rest to the cell. The TTL paces the tries, so it must be sane before the first.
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
