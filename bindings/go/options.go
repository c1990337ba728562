package holdfast

import (
	"fmt"
	"time"
	"unicode/utf8"
)

// An Option changes what [Client.Lock] and [Client.TryLock] ask for.
type Option func(*options)

type options struct {
	terms
	names             []string
	shared            bool
	capacity, permits int
	reason            string
}

// WithTTL says how long the lock outlives a holder that dies: 500 ms to a day, by default 10 s.
func WithTTL(ttl time.Duration) Option { return func(o *options) { o.ttl = ttl } }

// WithShared takes the lock together with other shared holders.
func WithShared() Option { return func(o *options) { o.shared = true } }

// WithNames takes further locks in the same request: all of them, or none.
func WithNames(names ...string) Option {
	return func(o *options) { o.names = append(o.names, names...) }
}

// WithCapacity makes the lock a semaphore with so many permits.
func WithCapacity(capacity int) Option { return func(o *options) { o.capacity = capacity } }

// WithPermits takes so many permits of a semaphore, by default one.
func WithPermits(permits int) Option { return func(o *options) { o.permits = permits } }

// WithReason tells those who wait what the lock is held for.
func WithReason(reason string) Option { return func(o *options) { o.reason = reason } }

// WithMinHold keeps the lock taken for so long after its grant, even after a release or a crash.
func WithMinHold(least time.Duration) Option { return func(o *options) { o.minHold = least } }

func newOptions(name string, given []Option) (*options, error) {
	o := &options{terms: terms{ttl: 10 * time.Second}, names: []string{name}, permits: 1}
	for _, apply := range given {
		apply(o)
	}
	for _, each := range o.names {
		if !utf8.ValidString(each) { // JSON would turn it into another name
			return nil, &Error{"invalidArgument", fmt.Sprintf("the name %q must be UTF-8", each)}
		}
	}
	return o, o.check()
}

// check leaves the rest to the cell. The TTL paces the tries, so it must be sane before the first.
func (t terms) check() error {
	if t.ttl < 500*time.Millisecond || t.ttl > 24*time.Hour {
		return &Error{"invalidArgument", fmt.Sprintf("the TTL is %v, and must be 500ms to 24h", t.ttl)}
	}
	return nil
}

func (o *options) body(wait bool) fields {
	var locks []fields
	for _, name := range o.names {
		lock := fields{"name": name, "capacity": o.capacity, "permits": o.permits}
		if o.shared {
			lock["mode"] = "shared"
		}
		locks = append(locks, lock)
	}
	return fields{"locks": locks, "wait": wait, "reason": o.reason}
}
