package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"path"
	"sync"
	"sync/atomic"
	"time"
)

const (
	changesPath = "/v1/batch"
	// Batching starts once this many first attempts of acquires and releases are in flight.
	batchFrom       = 4
	maxChanges      = 64
	maxChangesBytes = 64 << 10
	// How long after a batch's response the next batch may wait for its callers to wake up.
	longestWaking = 2 * time.Millisecond
)

// errBatchRefused tells a race to resend its change unbatched. It never reaches a caller.
var errBatchRefused = errors.New("the address doesn't accept batches")

// batcher combines the first attempts of concurrent acquires and releases into one request. Each of
// these changes keeps its own race, which decides when the attempt is overdue, and retries it.
type batcher struct {
	cell     *cell
	inFlight atomic.Int32 // first attempts that their races still wait for, alone or in a batch

	mutex        sync.Mutex
	pending      map[target]*batch
	refusedUntil map[target]time.Duration
	woken        <-chan struct{} // closed once the last response's callers are awake; nil at first
}

// batch is one request to /v1/batch. It is immutable once it is no longer pending.
type batch struct {
	members []member
	items   []byte // the JSON of the members' changes, separated by commas
	ctx     context.Context
	cancel  context.CancelFunc
	wanted  atomic.Int32 // how many members still need the response
}

type member struct {
	race    *race
	attempt *attempt
}

func newBatcher(c *cell) *batcher {
	return &batcher{cell: c, pending: map[target]*batch{}, refusedUntil: map[target]time.Duration{}}
}

// admit counts a first attempt as in flight, until race.leaveFlight. It returns true if a batch
// will carry the attempt, and false if the race must send it alone.
func (b *batcher) admit(r *race, t *attempt) bool {
	if b.inFlight.Add(1) <= batchFrom {
		return false
	}
	item := batchItem(r.request)
	b.mutex.Lock()
	defer b.mutex.Unlock()
	next := b.pending[t.target]
	if len(item) > maxChangesBytes || t.sent < b.refusedUntil[t.target] ||
		next != nil && next.has(r.session) {
		return false
	}
	if next == nil || len(next.members) == maxChanges || len(next.items)+len(item) > maxChangesBytes {
		next = &batch{}
		next.ctx, next.cancel = withTimeout(b.cell.ctx, longestAttempt)
		b.pending[t.target] = next
		go b.send(t.target, next)
	}
	next.add(member{r, t}, item)
	return true
}

func batchItem(r request) []byte {
	item := struct {
		Session string `json:"session"`
		Acquire any    `json:"acquire,omitempty"`
		Release any    `json:"release,omitempty"`
	}{Session: r.session}
	if path.Base(r.path) == "acquire" {
		item.Acquire = r.body
	} else {
		item.Release = r.body
	}
	text, _ := json.Marshal(&item) // can't fail: only strings, numbers and lists
	return text
}

// has reports whether the batch has a change of this session, as when a retry has overtaken a
// pending first attempt. The cell would reject a second change of the session in the same batch.
func (b *batch) has(session string) bool {
	for _, m := range b.members {
		if m.race.session == session {
			return true
		}
	}
	return false
}

func (b *batch) add(m member, item []byte) {
	if len(b.members) > 0 {
		b.items = append(b.items, ',')
	}
	b.members, b.items = append(b.members, m), append(b.items, item...)
	b.wanted.Add(1)
	m.attempt.hangUp = func() { // one member must not cancel the request for the others
		if b.wanted.Add(-1) == 0 {
			b.cancel()
		}
	}
}

// send lets runnable goroutines add their changes, and then sends the batch.
// Callers that were woken by the same response thus share the next request.
func (b *batcher) send(to target, full *batch) {
	defer full.cancel()
	b.mutex.Lock()
	// Yielding alone isn't enough: an idle processor would resume this goroutine at once, while most
	// of those callers are still queued on another.
	if woken := b.woken; woken != nil {
		b.mutex.Unlock()
		<-woken
		b.mutex.Lock()
	}
	// One yield isn't enough: the scheduler may resume this goroutine ahead of others that are ready.
	for seen := 0; seen < len(full.members) && b.pending[to] == full; {
		seen = len(full.members)
		b.mutex.Unlock()
		yield()
		b.mutex.Lock()
	}
	if b.pending[to] == full {
		delete(b.pending, to)
	}
	b.mutex.Unlock()

	if only := full.members[0]; len(full.members) == 1 {
		only.race.send(full.ctx, only.attempt)
		return
	}
	for _, m := range full.members {
		m.attempt.isBatched.Store(true)
	}
	b.wake(full.members, b.exchange(to, full))
}

// wake delivers a batch's outcomes, and holds back the next batch until their races have returned.
func (b *batcher) wake(members []member, outcomes []outcome) {
	waking, finish := withTimeout(b.cell.ctx, longestWaking)
	defer finish()
	b.mutex.Lock()
	b.woken = waking.Done()
	b.mutex.Unlock()
	for i, m := range members {
		select {
		case m.race.outcomes <- outcomes[i]:
		default: // a race that is busy must not delay the others
			go m.race.deliver(outcomes[i])
		}
	}
	for i, m := range members {
		if got := outcomes[i]; got.err == nil && got.answer.Error == nil { // others may retry instead
			select {
			case <-m.race.over:
			case <-waking.Done():
				return
			}
		}
	}
}

func (b *batcher) exchange(to target, full *batch) []outcome {
	c := b.cell
	whole := &attempt{target: to, overdueAt: full.members[0].attempt.overdueAt, hangUp: full.cancel}
	body := encoded(`{"changes":[` + string(full.items) + `]}`)
	leave := c.descriptors.enter(&c.descriptors.attempts, whole)
	got, err := c.pool.fetch(full.ctx, to,
		request{method: http.MethodPost, path: changesPath, body: body})
	leave()

	var results []response
	if err == nil {
		if outcomes := finalOutcomes(got, full.members); outcomes != nil {
			c.pool.answeredAt.Store(int64(now()))
			return outcomes
		}
		results, err = splitResults(got, len(full.members))
	}
	if err == errBatchRefused {
		b.mutex.Lock()
		b.refusedUntil[to] = now() + probeEvery
		b.mutex.Unlock()
	}
	outcomes := make([]outcome, len(full.members))
	for i, m := range full.members {
		outcomes[i] = outcome{attempt: m.attempt, err: err, hungUp: isHungUp(full.ctx)}
		if err == nil {
			outcomes[i].answer, outcomes[i].err = c.pool.read(to, m.race.request, results[i])
		}
	}
	return outcomes
}

// finalOutcomes decodes a response in one pass, if all its results are final and from the client's
// own cell. It returns nil for any other, whose results must be read separately, so that a
// malformed one fails only its own change.
func finalOutcomes(whole response, members []member) []outcome {
	type result struct {
		Status int
		Body   answer
	}
	body := struct{ Results []result }{make([]result, 0, len(members))}
	if whole.status != http.StatusOK || json.Unmarshal(whole.body, &body) != nil ||
		len(body.Results) != len(members) {
		return nil
	}
	outcomes := make([]outcome, len(members))
	for i, m := range members {
		got := &body.Results[i].Body
		if !got.isFinal(m.race.request, body.Results[i].Status) ||
			checkOrigin(got.Error, whole.wrongCell) != nil || got.complete(m.race.request, whole) != nil {
			return nil
		}
		outcomes[i] = outcome{attempt: m.attempt, answer: got}
	}
	return outcomes
}

// splitResults returns, for each change, the response that it would have received alone.
func splitResults(whole response, changes int) ([]response, error) {
	var body struct {
		Error   *Error
		Results []struct {
			Status int
			Body   json.RawMessage
		}
	}
	isValid := json.Unmarshal(whole.body, &body) == nil
	hasResults := isValid && whole.status == http.StatusOK && len(body.Results) == changes
	isUnavailable := isValid && whole.status == http.StatusServiceUnavailable &&
		body.Error != nil && body.Error.Code == "unavailable"
	if !hasResults && !isUnavailable && whole.wrongCell == nil {
		// This includes a proxy's own 503, which is how HAProxy rejects a path that it doesn't route.
		return nil, errBatchRefused
	}
	results := make([]response, changes)
	for i := range results {
		if results[i] = whole; hasResults {
			results[i].status, results[i].body = body.Results[i].Status, body.Results[i].Body
		}
	}
	return results, nil
}
