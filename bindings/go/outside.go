package holdfast

import (
	"context"
	"hash/maphash"
	"time"
)

// Requests and renewals reach the clock, the scheduler, randomness and the network only through
// these variables, which the player of the shared traces replaces to run them in virtual time.
var (
	now         = readClock
	newTimer    = time.NewTimer
	afterFunc   = func(d time.Duration, f func()) funcTimer { return time.AfterFunc(d, f) }
	withTimeout = context.WithTimeout
	dial        = dialWebSocket
	// Go 1.19's math/rand has the same seed in every process.
	random = func() uint64 { return new(maphash.Hash).Sum64() }
)

type funcTimer interface {
	Stop() bool
	Reset(time.Duration) bool
}
