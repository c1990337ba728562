package holdfast

import (
	"container/list"
	"crypto/tls"
	"sync"
	"time"
)

const (
	idleTimeout = time.Minute // a set closes its streams this long after its last request
	// A needy set looks for new TLS files and addresses this often. Otherwise its requests do.
	reviewEvery = time.Second
)

// streams is a set of streams to all addresses, so that neither a retry nor a failover needs a
// handshake. Events only record what has happened, and review draws the consequences.
type streams struct {
	cell *cell

	mutex     sync.Mutex
	addresses []*address // in the order of the endpoints; empty while the set is idle
	streams   []*stream  // including dials, oldest first; replaced, never modified in place
	races     list.List  // of *race, oldest first
	survey    *survey    // the one that is watching this set, or nil
	files     *tls.Config
	patience  time.Duration // the shortest since the set last had no request
	askedAt   time.Duration // when the latest request began
	usedAt    time.Duration
	timer     funcTimer
	reviewAt  time.Duration // 0 while the timer is stopped
}

func newStreams(c *cell) *streams {
	set := &streams{cell: c, patience: patienceFor(defaultTTL)}
	set.timer = afterFunc(time.Hour, set.reviewNow)
	set.timer.Stop()
	return set
}

func (set *streams) reviewNow() {
	set.mutex.Lock()
	defer set.mutex.Unlock()
	set.reviewAt = 0
	set.review(now())
}

func (set *streams) reviewBy(at time.Duration) {
	if set.reviewAt == 0 || at < set.reviewAt {
		set.reviewAt = at
		set.timer.Reset(at - now())
	}
}

// isDue reports whether a time has come. If not, it schedules a review for then.
func (set *streams) isDue(at, then time.Duration) bool {
	if at < then {
		set.reviewBy(then)
	}
	return at >= then
}

// review applies all rules. An extra call changes nothing. The caller must hold the mutex.
func (set *streams) review(at time.Duration) {
	if set.cell.ctx.Err() != nil || set.usedAt == 0 ||
		set.races.Len() == 0 && set.isDue(at, set.usedAt+idleTimeout) {
		set.shutDown()
		return
	}
	set.files = set.cell.credentials.current()
	set.updateAddresses(at)
	set.reviewSurvey(at)
	for _, s := range set.streams {
		set.rejectOtherCell(at, s)
		s.checkTimes(at)
	}
	for _, s := range set.streams {
		s.rate()
	}
	set.retireStreams(at)
	needs := set.demand(at)
	for _, a := range set.addresses {
		a.reviewDials(at, needs)
	}
	if needs.isNeedy {
		set.explainAddresses(at)
		set.reviewBy(at + reviewEvery)
	}
	for each := set.races.Front(); each != nil; each = each.Next() {
		each.Value.(*race).dispatch(at)
	}
}

func (set *streams) shutDown() {
	if set.survey != nil {
		set.finishSurvey(ErrClosed)
	}
	for _, s := range set.streams {
		s.close()
	}
	set.timer.Stop()
	set.addresses, set.usedAt, set.reviewAt = nil, 0, 0
}

func (set *streams) remove(s *stream) {
	var kept []*stream
	for _, each := range set.streams {
		if each != s {
			kept = append(kept, each)
		}
	}
	set.streams = kept
}

// updateAddresses follows DNS. A name that hasn't been looked up yet counts as one address.
func (set *streams) updateAddresses(at time.Duration) {
	known := map[target]*address{}
	for _, a := range set.addresses {
		known[a.target], a.isDropped = a, true
	}
	set.addresses = nil
	for _, e := range set.cell.endpoints {
		targets, isResolved := e.targets(set.cell.ctx, set.cell.reviewStreams)
		for _, t := range targets {
			a := known[t]
			if a == nil {
				a = &address{target: t, set: set, firstAt: at}
			}
			a.order, a.isResolved, a.isDropped = len(set.addresses), isResolved, false
			set.addresses = append(set.addresses, a)
		}
	}
}

// rejectOtherCell fails a stream to another cell, so that no request can take effect there.
func (set *streams) rejectOtherCell(at time.Duration, s *stream) {
	if !s.takesRequests() {
		return
	}
	if err := set.cell.checkID(s.Cell); err != nil {
		s.abort(at, err)
		set.cell.checkForRestore(at, s, err)
		s.drain()
	}
}

func (set *streams) retireStreams(at time.Duration) {
	for _, s := range set.streams {
		a := s.address
		if s.isDial() && a.isDropped {
			s.close()
		} else if s.phase == serving && (s.Retire || a.isDropped || s.files != a.currentFiles()) {
			s.phase, s.retiredAt = retiring, at
		}
	}
	for _, old := range set.streams {
		for _, s := range set.streams {
			if old.phase == retiring && s.replaces(old) {
				old.drain()
			}
		}
	}
}

// replaces reports whether a retiring stream is no longer needed. The replacement may be retiring
// too, because with an expired certificate every stream is.
func (s *stream) replaces(old *stream) bool {
	if s == old || !s.isGood() || s.address.isDropped {
		return false
	}
	return old.address.isDropped ||
		s.address == old.address && (s.phase == serving || s.dialedAt >= old.retiredAt)
}

func (set *streams) isNeedy() bool {
	for _, s := range set.streams {
		if s.isGood() {
			return false
		}
	}
	return set.races.Len() > 0
}

func (set *streams) demand(at time.Duration) demand {
	nodes, members := map[uint64]bool{}, 0
	for _, s := range set.streams {
		if s.phase == serving && s.Cell != noCell {
			if nodes[s.Node] = true; s.Members > members {
				members = s.Members
			}
		}
	}
	needs := demand{isNeedy: set.isNeedy(), hasMajority: members > 0 && 2*len(nodes) > members}
	for _, s := range set.streams {
		needs.isElecting = needs.isElecting || needs.isNeedy && s.isElecting(at)
	}
	for each := set.races.Front(); needs.isNeedy && each != nil; each = each.Next() {
		needs.hasRenewal = needs.hasRenewal || each.Value.(*race).isRenewal
	}
	return needs
}

// best returns the stream that a request should use, or nil if none is open.
func (set *streams) best() (best *stream) {
	for _, s := range set.streams {
		if s.takesRequests() && (best == nil || s.isBetterThan(best)) {
			best = s
		}
	}
	return best
}

func (s *stream) isBetterThan(other *stream) bool {
	hasMixedKinds := s.set.cell.hasMixedKinds
	switch {
	case s.health != other.health:
		return s.health < other.health
	case s.health == good && hasMixedKinds && s.address != other.address:
		return s.address.order < other.address.order
	case s.health == good && s.leads() != other.leads():
		return s.leads()
	case s.failedAt != other.failedAt:
		return s.failedAt < other.failedAt
	}
	return s.address.order < other.address.order
}

// explainAddresses records for error messages why addresses are of no use.
func (set *streams) explainAddresses(at time.Duration) {
	for _, a := range set.addresses {
		state, dials := a.state(), a.dials()
		isUnreached := state == addressDown || state == addressRefused
		if isUnreached && a.failure != nil {
			set.cell.noteAddress(a.target, a.failure)
		}
		if state == addressSilent ||
			isUnreached && len(dials) > 0 && at >= dials[0].dialedAt+set.patience {
			set.cell.noteAddress(a.target, nil)
		}
	}
}
