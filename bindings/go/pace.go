package holdfast

import (
	"context"
	"hash/maphash"
	"sync"
	"time"
)

const (
	firstPause = 10 * time.Millisecond
	maxRetries = 32
	retryEvery = 100 * time.Millisecond
)

// beat is the time after which a try is overdue.
func beat(ttl time.Duration) time.Duration { return shorter(ttl/20, time.Second) }

// firstBeat is the beat of a race's first attempt. At the pace of a short TTL, every commit of a
// distant cell would be overdue, which drops the leader hint. Without a hint, as behind a load
// balancer, the attempt may have reached a frozen follower, so the retry must not be delayed.
func firstBeat(ttl time.Duration, hasHint bool) time.Duration {
	const shortest = 500 * time.Millisecond
	if hasHint && beat(ttl) < shortest {
		return shortest
	}
	return beat(ttl)
}

// jitter keeps tries from falling into step with a balancer's round robin.
func jitter(most time.Duration) time.Duration {
	random := new(maphash.Hash).Sum64() // Go 1.19's math/rand is the same in every process
	return most - time.Duration(random%uint64(most/2+1))
}

// pause is the time from a failure to the next try.
func pause(earlierTries int, ttl time.Duration) time.Duration {
	most := firstPause
	for ; earlierTries > 0 && most < beat(ttl); earlierTries-- {
		most *= 2
	}
	return jitter(shorter(most, beat(ttl)))
}

// sleep returns early if ctx is cancelled.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

// retryBudget limits the tries of all races, and so their handshakes, while the cell is silent.
// Each timely answer earns a retry, so one silent node behind a balancer doesn't exhaust it. A late
// answer earns none: retries would slow an overloaded cell down further.
type retryBudget struct {
	mutex      sync.Mutex
	fullAt     time.Duration // each retry that is spent moves it by retryEvery
	answeredAt time.Duration
	silent     bool // then first tries count too
}

func (b *retryBudget) take(isFirstTry bool) bool {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if isFirstTry && !b.silent {
		return true
	}
	if at := now(); b.fullAt < at {
		b.fullAt = at
	} else if b.fullAt-at > (maxRetries-1)*retryEvery {
		return false
	}
	b.fullAt += retryEvery
	return true
}

func (b *retryBudget) noteAnswer(isTimely bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.answeredAt, b.silent = now(), false; isTimely {
		b.fullAt -= retryEvery
	}
}

// noteHintedAnswer leaves answeredAt alone. Otherwise the leader's responses would keep callers
// with short deadlines from ever moving on from an unresponsive preferred target.
func (b *retryBudget) noteHintedAnswer(isTimely bool) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if b.silent = false; isTimely {
		b.fullAt -= retryEvery
	}
}

// noteOverdue is true if no answer at all has come since the try was sent.
func (b *retryBudget) noteOverdue(sent time.Duration) bool {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.silent = b.silent || b.answeredAt < sent
	return b.answeredAt < sent
}
