package holdfast

import (
	"crypto/tls"
	"math"
	"time"
)

const (
	longestPause = 8 * time.Second
	// With an expired certificate, a node asks every stream to retire at once.
	replaceEvery = 10 * time.Second
	// Behind a load balancer, each of these dials may reach a hung node. Further quick ones would
	// only add to the handshakes that delay a cell's recovery.
	quickDials = 8
	// After so many streams that have reached no new node, an address isn't a load balancer.
	maxDuplicates = 3

	never = time.Duration(math.MaxInt64 / 2)
)

type addressState int

const (
	addressNew       addressState = iota // not dialled with the current TLS files
	addressServed                        // has a serving stream that isn't silent
	addressRetiring                      // has a retiring one that isn't silent
	addressReplacing                     // has both, because the serving one is degraded
	addressSilent                        // has only silent streams
	addressRefused                       // has no stream, and its latest dial was refused
	addressDown
)

// dialEvent is the latest thing that has happened to an address's dials and streams.
type dialEvent int

const (
	noDial dialEvent = iota
	dialStarted
	dialFailed    // or a stream has
	dialCancelled // in its handshake, because it was no longer needed
)

// demand is what a set as a whole needs from its addresses.
type demand struct {
	isNeedy     bool // it has a request, but no good stream
	hasMajority bool // its streams reach most members, so one more node wouldn't help
	hasRenewal  bool // one of the needy requests is a renewal
	isElecting  bool // a node has just lost its leader, and will probably name the next one soon
}

// address is a target, with the history of its dials. The mutex of its set guards it.
type address struct {
	target
	set        *streams
	order      int
	isResolved bool
	isDropped  bool // by DNS

	files     *tls.Config   // of the latest dial
	firstAt   time.Duration // when it was new
	latest    dialEvent
	pauseFrom time.Duration // the latest dial or failure
	luck      uint64        // the jitter of that pause

	failure    error // nil once a later stream has opened
	failedAt   time.Duration
	failures   int // since its last usable response
	handshakes int // dials that have connected since the set's last usable response
	duplicates int // since its last failure
}

// dialRule is the table of docs/internals/http-clients.md. It returns how many dials may be
// pending, and the pause before the next one.
func (a *address) dialRule(state addressState, needs demand) (limit int, pause time.Duration) {
	hasNoStream := state == addressRefused || state == addressDown
	isUnresponsive := hasNoStream || state == addressSilent
	switch {
	case state == addressRefused && needs.isNeedy && a.set.askedAt > a.failedAt: // recheck
		return 1, 0
	case needs.isNeedy && !needs.hasMajority && !needs.isElecting: // search
		return quickDials, a.quickPause(needs)
	case isUnresponsive && needs.isNeedy: // reconnect
		if limit = quickDials; a.firstHandshake() != nil {
			limit = 1 // the node will respond to that dial as soon as to any other
		}
		if a.latest == dialCancelled { // a busy node is silent again and again
			return limit, a.slowPause()
		}
		return limit, a.quickPause(needs)
	case state == addressReplacing && a.duplicates < quickDials && a.latest != dialFailed: // redial
		return quickDials, a.quickPause(needs)
	case state == addressRetiring || state == addressReplacing: // replace
		return quickDials, replaceEvery
	case hasNoStream: // restore
		return 1, a.slowPause()
	case !needs.hasMajority && a.duplicates < maxDuplicates: // spare
		return 1, a.slowPause()
	case state == addressSilent: // await
		return 1, never
	}
	return 0, never // rest
}

func (a *address) slowPause() time.Duration { return shortened(longestPause, a.luck) }

func (a *address) quickPause(needs demand) time.Duration {
	// A load balancer without a node accepts connections and closes them. A holder can't wait 8 s
	// for the cell's return.
	if a.handshakes >= quickDials && !(a.latest == dialFailed && needs.hasRenewal) {
		return a.slowPause()
	}
	if a.latest == dialFailed {
		return shortened(pauseAfter(a.failures, a.set.patience), a.luck)
	}
	return shortened(a.set.patience, a.luck)
}

func (a *address) reviewDials(at time.Duration, needs demand) {
	if !a.isResolved {
		return
	}
	if a.state() == addressNew { // first
		a.limitDials(0)
		a.firstAt, a.failure, a.failures, a.handshakes, a.duplicates = at, nil, 0, 0, 0
		a.dial(at)
	}
	limit, pause := a.dialRule(a.state(), needs)
	a.limitDials(limit)
	dials := a.dials()
	if limit == 1 && len(dials) == 1 || !a.set.isDue(at, a.pauseFrom+pause) {
		return
	}
	if len(dials) == limit {
		dials[1].close() // the oldest may only be slow
	}
	a.dial(at)
	_, pause = a.dialRule(a.state(), needs)
	a.set.reviewBy(at + pause)
}

// limitDials applies a limit of 0 or 1.
func (a *address) limitDials(limit int) {
	dials, kept := a.dials(), a.firstHandshake()
	if limit > 1 || len(dials) == 0 {
		return
	}
	if limit == 0 && kept != nil {
		a.latest, kept = dialCancelled, nil
	} else if limit == 1 && kept == nil {
		kept = dials[0]
	}
	for _, s := range dials {
		if s != kept {
			s.close()
		}
	}
}

func (a *address) dial(at time.Duration) {
	a.files, a.latest, a.pauseFrom, a.luck = a.currentFiles(), dialStarted, at, random()
	s := &stream{set: a.set, address: a, files: a.files, dialedAt: at, pending: map[uint64]*attempt{}}
	a.set.streams = append(a.set.streams, s)
	s.connection = dial(a.target, s.files, s)
	a.set.reviewBy(at + longestDial)
}

func (a *address) currentFiles() *tls.Config {
	if !a.usesTLS() {
		return nil
	}
	return a.set.files
}

func (a *address) state() addressState {
	if a.latest == noDial || a.files != a.currentFiles() {
		return addressNew
	}
	var hasServing, hasRetiring, hasSilent bool
	for _, s := range a.set.streams {
		if s.address == a && s.takesRequests() {
			hasServing = hasServing || s.health != silent && s.phase == serving
			hasRetiring = hasRetiring || s.health != silent && s.phase == retiring
			hasSilent = hasSilent || s.health == silent
		}
	}
	switch {
	case hasServing && hasRetiring:
		return addressReplacing
	case hasServing:
		return addressServed
	case hasRetiring:
		return addressRetiring
	case hasSilent:
		return addressSilent
	case a.latest == dialFailed && isRefusal(a.failure):
		return addressRefused
	}
	return addressDown
}

// dials returns the pending ones, oldest first.
func (a *address) dials() (dials []*stream) {
	for _, s := range a.set.streams {
		if s.address == a && s.isDial() {
			dials = append(dials, s)
		}
	}
	return dials
}

func (a *address) firstHandshake() *stream {
	for _, s := range a.dials() {
		if s.phase == handshaking {
			return s
		}
	}
	return nil
}

// isAwaited reports whether the address's first dial is pending, and younger than limit.
func (a *address) isAwaited(at, limit time.Duration) bool {
	for _, s := range a.set.streams {
		if s.address == a && s.takesRequests() && s.files == a.currentFiles() {
			return false
		}
	}
	return a.failure == nil && !a.set.isDue(at, a.firstAt+limit)
}

// noteOpened keeps one stream to each node behind the address.
func (a *address) noteOpened(s *stream) {
	a.failure = nil
	for _, old := range a.set.streams {
		if old == s || old.address != a || !old.takesRequests() ||
			old.Node != s.Node || old.Cell != s.Cell {
			continue
		}
		if old.health == silent || old.phase == retiring {
			old.drain()
		} else {
			a.duplicates++
			s.close()
		}
		return
	}
}

func (a *address) noteFailure(at time.Duration, err error) {
	if !isRefusal(a.failure) && isRefusal(err) && a.state() == addressRetiring {
		a.set.cell.log.irreplaceable(err)
	}
	a.latest, a.pauseFrom, a.luck = dialFailed, at, random()
	a.failure, a.failedAt, a.failures, a.duplicates = err, at, a.failures+1, 0
}
