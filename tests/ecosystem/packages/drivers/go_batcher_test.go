// How the Go client's batcher waits for the callers of a response. No program can stop a caller at
// that point, so go_test.py copies these tests into the package.

package holdfast

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"
)

// wakingTest has a batcher whose requests go nowhere, and whose timeouts pass only on request.
type wakingTest struct {
	*testing.T
	batcher  *batcher
	timeouts chan context.CancelFunc // receives the means to expire each wait for callers
	requests chan *http.Request
}

func newWakingTest(t *testing.T) *wakingTest {
	c, err := newCell(Config{Endpoints: []string{"unix:" + t.TempDir() + "/none"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.close)
	w := &wakingTest{t, c.batcher, make(chan context.CancelFunc, 1), make(chan *http.Request, 1)}
	withTimeout = func(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
		ctx, cancel := context.WithCancel(ctx)
		if d == longestWaking {
			w.timeouts <- cancel
		}
		return ctx, cancel
	}
	roundTrip = func(_ *http.Transport, call *http.Request) (*http.Response, error) {
		w.requests <- call
		return nil, errors.New("no network")
	}
	return w
}

func (w *wakingTest) newRace() *race {
	return &race{request: request{method: http.MethodPost, path: "/release", session: "s"},
		cell: w.batcher.cell, over: make(chan struct{}), outcomes: make(chan outcome)}
}

// respond gives a successful result to two callers, and returns the race of the one that sleeps.
func (w *wakingTest) respond() *race {
	asleep, awake := w.newRace(), w.newRace()
	success := outcome{answer: &answer{}}
	go w.batcher.wake([]member{{race: asleep}, {race: awake}}, []outcome{success, success})
	receiveSoon(w.T, awake.outcomes)
	close(awake.over)
	return asleep
}

func (w *wakingTest) submitHeldBackChange() {
	w.batcher.inFlight.Store(batchFrom)
	w.batcher.admit(w.newRace(), &attempt{target: w.batcher.cell.choose(target{})})
	select {
	case <-w.requests:
		w.Fatal("the next batch didn't wait for the callers of the last")
	case <-time.After(100 * time.Millisecond):
	}
}

func receiveSoon[T any](t *testing.T, from chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(20 * time.Second):
		t.Fatal("nothing arrived")
	}
	return value
}

func TestTheNextBatchLeavesOnceAllCallersHaveWoken(t *testing.T) {
	w := newWakingTest(t)
	asleep := w.respond()
	w.submitHeldBackChange()
	receiveSoon(t, asleep.outcomes)
	close(asleep.over)
	receiveSoon(t, w.requests)
}

func TestACallerThatNeverWakesDelaysNoResultAndTheNextBatchOnlyUntilTheTimeout(t *testing.T) {
	w := newWakingTest(t)
	w.respond()
	w.submitHeldBackChange()
	receiveSoon(t, w.timeouts)()
	receiveSoon(t, w.requests)
}
