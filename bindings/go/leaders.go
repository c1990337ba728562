package holdfast

import (
	"context"
	"sync"
	"time"
)

// How long Close waits for the calls of Lead and Register to return.
const shutDownWithin = 10 * time.Second

// leaders tracks a client's calls of Lead and Register, which Close shuts down first.
type leaders struct {
	closing context.Context // cancelled when Close begins
	cancel  context.CancelFunc

	mutex       sync.Mutex
	count       int
	stopWaiting context.CancelFunc // set when Close begins
	waiting     context.Context
}

func newLeaders() *leaders {
	l := &leaders{}
	l.closing, l.cancel = context.WithCancel(context.Background())
	return l
}

func (l *leaders) isClosing() bool { return l.closing.Err() != nil }

func (l *leaders) enter() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.count++
}

func (l *leaders) leave() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.count--; l.count == 0 && l.waiting != nil {
		l.stopWaiting()
	}
}

// shutDown tells all calls to stop, and waits for them. Concurrent callers share one time limit.
func (l *leaders) shutDown() {
	l.mutex.Lock()
	if l.waiting == nil {
		l.cancel()
		l.waiting, l.stopWaiting = withTimeout(context.Background(), shutDownWithin)
		if l.count == 0 {
			l.stopWaiting()
		}
	}
	l.mutex.Unlock()
	<-l.waiting.Done()
}
