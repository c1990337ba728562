package holdfast

import (
	"context"
	"net/http"
	"sync"
	"time"
)

const (
	// Timers stop while the machine is suspended, so check the clock at least this often.
	scanAtLeastEvery = 250 * time.Millisecond
	scanAtMostEvery  = 5 * time.Millisecond

	batchPath = "/v1/renew"
	maxBatch  = 1000
)

// renewer renews all leases of a client, and ends each at its deadline. A renewal is an ordinary
// request. The next one starts on time even if it is still pending, because a lease counts from
// when its renewal was sent (G11).
type renewer struct {
	cell *cell

	mutex     sync.Mutex
	notBefore map[*lease]time.Duration // has all leases
	batches   map[*batch]bool
	timer     funcTimer
	scannedAt time.Duration
	scanAt    time.Duration // the next scan, or 0 if the timer is stopped
}

// batch is a pending renewal.
type batch struct {
	leases []*lease
	began  time.Duration
	cancel context.CancelFunc
}

func newRenewer(c *cell) *renewer {
	r := &renewer{cell: c, notBefore: map[*lease]time.Duration{}, batches: map[*batch]bool{}}
	r.timer = afterFunc(time.Hour, r.scan)
	r.timer.Stop()
	return r
}

// schedule renews the lease when it is due, but not before this time.
func (r *renewer) schedule(l *lease, notBefore time.Duration) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.notBefore[l] = notBefore
	times, _ := l.scheduleAt(now())
	r.scanByLocked(longer(times.renewAt, notBefore))
}

func (r *renewer) scanBy(at time.Duration) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.scanByLocked(at)
}

func (r *renewer) scanByLocked(at time.Duration) {
	at = longer(shorter(at, now()+scanAtLeastEvery), r.scannedAt+scanAtMostEvery)
	if r.scanAt == 0 || at < r.scanAt {
		r.scanAt = at
		r.timer.Reset(at - now())
	}
}

func (r *renewer) scan() {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	at := now()
	r.scannedAt, r.scanAt = at, 0
	next, isDue := at+scanAtLeastEvery, false
	var ripe []*lease // due or nearly due, which aligns the leases' renewal times
	var overdue []*lease
	for l, notBefore := range r.notBefore {
		times, isAlive := l.scheduleAt(at)
		if !isAlive {
			delete(r.notBefore, l)
			continue
		}
		for _, then := range [...]time.Duration{
			times.deadline, times.holdUntil, times.renewAt, notBefore} {
			if then > at {
				next = shorter(next, then)
			}
		}
		if at >= notBefore && at >= (times.sent+times.renewAt)/2 {
			ripe, isDue = append(ripe, l), isDue || at >= times.renewAt
		}
		// A lease that has joined an unanswered batch early will be overdue too.
		sentAt := notBefore - l.renewEvery()
		if sentAt <= times.sent {
			sentAt = times.renewAt
		}
		if at >= shorter(times.renewAt, sentAt)+2*patienceFor(l.ttl) {
			overdue = append(overdue, l)
		}
	}
	for b := range r.batches {
		if !b.isWanted(at) {
			b.cancel()
		}
	}
	if isDue {
		r.start(ripe, at)
	}
	if len(overdue) > 0 {
		r.warn(overdue)
	}
	if len(r.notBefore) > 0 {
		r.scanByLocked(next)
	}
}

func (r *renewer) warn(overdue []*lease) {
	var atRisk []string
	for _, l := range overdue {
		if lock := l.attachedLock(); lock != "" {
			atRisk = append(atRisk, lock)
		}
	}
	causes := r.cell.describeOutage()
	if err := overdue[0].lastFailure(); causes == "" && err != nil { // the cell has denied it
		causes = printable(err.Error())
	}
	r.cell.log.overdue(atRisk, causes)
}

// isWanted is false once each lease has ended, or has been extended by a later request.
func (b *batch) isWanted(at time.Duration) bool {
	for _, l := range b.leases {
		if times, isAlive := l.scheduleAt(at); isAlive && times.sent <= b.began {
			return true
		}
	}
	return false
}

func (r *renewer) start(leases []*lease, at time.Duration) {
	if len(leases) > maxBatch {
		r.start(leases[maxBatch:], at)
		leases = leases[:maxBatch]
	}
	ctx, cancel := context.WithCancel(r.cell.ctx)
	b := &batch{leases, at, cancel}
	r.batches[b] = true
	for _, l := range leases {
		r.notBefore[l] = at + l.renewEvery()
	}
	go func() {
		defer cancel()
		r.send(ctx, leases)
		r.mutex.Lock()
		defer r.mutex.Unlock()
		delete(r.batches, b)
	}()
}

func (r *renewer) send(ctx context.Context, leases []*lease) {
	ids, known, ttl := make([]string, len(leases)), make([][]uint64, len(leases)), leases[0].ttl
	for i, l := range leases {
		ids[i], known[i], ttl = l.id, l.knownTokens(), shorter(ttl, l.ttl)
	}
	got, err := r.cell.ask(ctx, ctx, request{
		method: http.MethodPost, path: batchPath, body: fields{"sessions": ids}, ttl: ttl,
		isRenewal: true,
		check:     func(got *answer) error { return checkBatch(got, len(ids)) },
		onFailure: func(err error) {
			for _, l := range leases {
				l.noteFailure(err)
			}
		}})
	if err != nil {
		return
	}
	for i, l := range leases {
		result := &got.Results[i]
		result.sent = got.sent
		if err := checkRenewal(result); err != nil {
			l.noteFailure(err)
			r.schedule(l, now()+jitter(patienceFor(l.ttl)))
		} else {
			_ = l.apply(known[i], result)
		}
	}
}
