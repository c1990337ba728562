package holdfast

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

const (
	longestDial    = 30 * time.Second
	longestSilence = 2 * time.Minute // a node closes a stream that has been quiet for this long
	pingIdleAfter  = 20 * time.Second
	// The cap on the adaptive part of a timeout. Without it, a holder that has seen one slow response
	// would notice a hung node too late.
	maxPatiences = 3

	noCell = "0000000000000000" // the cell ID of a node that hasn't joined one
)

var (
	errNoResponse = errors.New(noResponse)
	errNotANode   = errors.New("the other side of the stream is not a node")
)

// phase is the stage of a stream's life. It only moves forward.
type phase int

const (
	dialing     phase = iota // no TCP connection yet
	handshaking              // awaits the node's first state
	serving
	retiring // takes requests until it has been replaced
	draining // takes no requests, and closes once it has none
	closed
)

// health ranks the open streams. Lower is better.
type health int

const (
	good     health = iota
	degraded        // its node knows no leader or an outdated one, or is a stuck follower
	silent          // it hasn't responded to a ping in time
)

// nodeState is what a node reports when a stream opens, after a ping, and whenever it changes.
type nodeState struct {
	Cell         string
	Node, Leader uint64 // Leader is 0 if the node knows none
	Ballot       uint64
	Members      int
	Retire       bool
}

func (n nodeState) leads() bool { return n.Leader != 0 && n.Leader == n.Node }

// isOutdatedBy reports whether the other node names a later leader of the same cell.
func (n nodeState) isOutdatedBy(other nodeState) bool {
	return other.Cell == n.Cell && other.Leader != 0 &&
		(other.Ballot > n.Ballot || other.Ballot == n.Ballot && other.Leader > n.Leader)
}

// stream is one connection to a node, which carries many requests. The mutex of its set guards it.
type stream struct {
	set        *streams
	address    *address
	files      *tls.Config // nil without TLS
	connection connection

	nodeState
	phase   phase
	health  health
	isStuck bool

	dialedAt, retiredAt time.Duration
	sentAt, heardAt     time.Duration
	pingedAt            time.Duration // 0 unless a ping is pending
	progressAt          time.Duration // of the latest usable response or change of state
	failedAt            time.Duration // of the latest failed attempt, or when it became stuck
	responseTime        time.Duration // the latest one, except those of long polls
	pingTime            time.Duration // the latest response time of a ping or the handshake

	pending map[uint64]*attempt
	lastID  uint64
	upload  time.Duration // the sum over the pending attempts
}

// attempt is one copy of a request, on one stream.
type attempt struct {
	stream     *stream
	id         uint64
	sent, wait time.Duration
	upload     time.Duration
	expectedAt time.Duration
	finish     func(outcome) // runs under the set's mutex
}

// outcome is a response that hasn't been interpreted yet, or the reason why there is none.
type outcome struct {
	*attempt
	status int
	body   []byte
	origin string // the cell of the node that responded
	err    error
}

func (s *stream) isDial() bool { return s.phase <= handshaking }

func (s *stream) takesRequests() bool { return s.phase == serving || s.phase == retiring }

func (s *stream) isGood() bool { return s.takesRequests() && s.health == good }

func (s *stream) send(at time.Duration, m message, finish func(outcome)) *attempt {
	s.lastID++
	t := &attempt{stream: s, id: s.lastID, sent: at, wait: m.wait, upload: uploadTime(m.body),
		finish: finish}
	s.pending[t.id], s.upload = t, s.upload+t.upload
	t.expectedAt = at + t.wait + s.upload
	s.write(at, t.id, m.line, m.body)
	s.set.reviewBy(t.expectedAt + s.set.patience/2)
	return t
}

func (s *stream) write(at time.Duration, id uint64, text string, body []byte) {
	line := strconv.AppendUint(make([]byte, 0, len(text)+24), id, 10)
	line = append(append(append(line, ' '), text...), '\n')
	s.sentAt = at
	s.connection.send(line, body)
}

// cancel tells the node that it needn't respond. The request may still take effect.
func (s *stream) cancel(at time.Duration, t *attempt) {
	s.write(at, t.id, "CANCEL", nil)
	s.forget(t)
}

func (s *stream) forget(t *attempt) {
	delete(s.pending, t.id)
	if s.upload -= t.upload; s.phase == draining && len(s.pending) == 0 {
		s.close()
	}
}

func (s *stream) ping(at time.Duration) {
	if s.pingedAt == 0 && !s.isDial() && s.phase != closed {
		s.pingedAt = at
		s.write(at, 0, "PING", nil)
		s.set.reviewBy(at + s.pingAllowance())
	}
}

// allowance is how late a response may be. It grows for a distant or busy node, because the pings
// of many clients would otherwise keep a busy node busy.
func (s *stream) allowance() time.Duration { return s.allowanceFor(s.responseTime) }

// pingAllowance stays short if only requests are slow, which leaves a holder time for a slow copy.
func (s *stream) pingAllowance() time.Duration {
	return s.allowanceFor(shorter(s.responseTime, s.pingTime))
}

func (s *stream) allowanceFor(responseTime time.Duration) time.Duration {
	return s.set.patience/2 + shorter(2*responseTime, maxPatiences*s.set.patience)
}

// isElecting reports whether the node has only just lost its leader. The handshakes of a search
// would delay that election, because all clients behind a load balancer would search at once.
func (s *stream) isElecting(at time.Duration) bool {
	return s.takesRequests() && s.health != silent && s.Leader == 0 &&
		!s.set.isDue(at, s.progressAt+2*s.allowance())
}

// checkTimes pings, and notices a stream that has timed out, or has become silent or stuck.
func (s *stream) checkTimes(at time.Duration) {
	set := s.set
	if s.phase == closed {
		return
	}
	if s.isDial() && set.isDue(at, s.dialedAt+longestDial) ||
		s.health == silent && set.isDue(at, s.heardAt+longestSilence) {
		s.fail(at, errNoResponse)
		return
	}
	if s.isDial() {
		return
	}
	// A stuck stream gets no request that could clear it, but the client may need it later.
	if s.isStuck && set.isDue(at, s.failedAt+maxPatiences*set.patience) && len(s.pending) == 0 {
		s.isStuck = false
	}
	pingAt, expectedAt := s.sentAt+pingIdleAfter, s.firstExpectedAt()
	if expectedAt != 0 {
		interval := longer(s.allowance(), shorter(s.heardAt-expectedAt, maxPatiences*set.patience))
		pingAt = shorter(pingAt, longer(expectedAt, s.heardAt)+interval)
		// In the second set, a response may be late only because it is large.
		if !s.leads() && !s.isStuck && set != set.cell.bulk &&
			set.isDue(at, longer(expectedAt, s.progressAt)+2*s.allowance()) {
			s.isStuck, s.failedAt = true, at
		}
	}
	if s.pingedAt == 0 && set.isDue(at, pingAt) {
		s.ping(at)
		if expectedAt != 0 && at > expectedAt { // errors name this node, even if it responds to pings
			set.explainAddresses(at)
			set.cell.noteAddress(s.address.target, nil)
		}
	} else if s.pingedAt != 0 && s.health != silent && set.isDue(at, s.pingedAt+s.pingAllowance()) {
		s.health = silent
		for _, other := range set.streams { // a firewall may have dropped all connections
			other.ping(at)
		}
	}
}

// firstExpectedAt returns 0 if no response is expected.
func (s *stream) firstExpectedAt() (first time.Duration) {
	for _, t := range s.pending {
		if first == 0 || t.expectedAt < first {
			first = t.expectedAt
		}
	}
	return first
}

// rate updates the health. Only arriving bytes end a silence.
func (s *stream) rate() {
	if s.health == silent {
		return
	}
	isDegraded := s.Leader == 0 || s.isStuck
	for _, other := range s.set.streams {
		isDegraded = isDegraded || s.isOutdatedBy(other.nodeState)
	}
	if s.health = good; isDegraded {
		s.health = degraded
	}
}

func (s *stream) drain() {
	if s.phase = draining; len(s.pending) == 0 {
		s.close()
	}
}

func (s *stream) close() {
	s.phase = closed
	s.connection.close()
	s.set.remove(s)
}

func (s *stream) fail(at time.Duration, err error) {
	s.abort(at, err)
	s.close()
}

// abort takes the stream out of use, and fails its attempts. The caller must close or drain it.
func (s *stream) abort(at time.Duration, cause error) {
	err := &addressError{s.address.url.Host, cause}
	wasInUse, pending := s.phase != draining, s.pending
	s.phase, s.pending, s.upload = draining, map[uint64]*attempt{}, 0
	if wasInUse {
		s.address.noteFailure(at, err)
	}
	if wasInUse && s.set.isNeedy() { // otherwise the failure explains no caller's wait
		s.set.cell.noteFailure(s.address.target, err)
	}
	for _, t := range pending {
		t.finish(outcome{attempt: t, err: err})
	}
}

// handle runs the handler of a connection's event, which returns true if the set needs a review.
func (s *stream) handle(handler func(at time.Duration) bool) {
	s.set.mutex.Lock()
	defer s.set.mutex.Unlock()
	if at := now(); s.phase != closed && handler(at) {
		s.set.review(at)
	}
}

func (s *stream) onConnected() {
	s.handle(func(at time.Duration) bool {
		s.phase, s.heardAt = handshaking, at
		s.address.handshakes++
		return true
	})
}

func (s *stream) onBytes() { s.handle(s.hear) }

func (s *stream) onMessage(text []byte) {
	s.handle(func(at time.Duration) bool {
		wasSilent := s.hear(at)
		hasChanged, err := s.receive(at, text)
		if err != nil {
			s.fail(at, err)
		}
		return wasSilent || hasChanged || err != nil
	})
}

func (s *stream) onClosed(err error) {
	s.handle(func(at time.Duration) bool {
		s.fail(at, s.set.cell.checkOrigin(err))
		return true
	})
}

// hear notes that bytes have arrived, and returns true if that ends a silence.
func (s *stream) hear(at time.Duration) (wasSilent bool) {
	if s.isDial() {
		return false
	}
	if s.pingedAt != 0 {
		s.responseTime, s.pingTime = at-s.pingedAt, at-s.pingedAt
	}
	if s.heardAt, s.pingedAt = at, 0; len(s.pending) > 0 {
		s.set.reviewBy(at + s.set.patience/2) // the allowance may have shrunk
	}
	if wasSilent = s.health == silent; wasSilent {
		s.health = degraded // until the review has rated it
	}
	return wasSilent
}

func (s *stream) receive(at time.Duration, text []byte) (hasStateChanged bool, _ error) {
	line, body, _ := bytes.Cut(text, []byte("\n"))
	number, code, _ := bytes.Cut(line, []byte(" "))
	id, idErr := strconv.ParseUint(string(number), 10, 64)
	status, statusErr := strconv.Atoi(string(code))
	if idErr != nil || statusErr != nil {
		return false, fmt.Errorf("%w: %.200q", errNotANode, text)
	}
	if id == 0 {
		return s.receiveState(at, body)
	}
	if t := s.pending[id]; t != nil {
		if t.wait <= shortWait {
			s.responseTime = longer(0, at-t.sent-t.wait)
		}
		s.forget(t)
		t.finish(outcome{attempt: t, status: status, body: body, origin: s.Cell})
	}
	return false, nil
}

func (s *stream) receiveState(at time.Duration, body []byte) (hasChanged bool, _ error) {
	var state nodeState
	if json.Unmarshal(body, &state) != nil || !bareCellID.MatchString(state.Cell) {
		return false, fmt.Errorf("%w: %.200q", errNotANode, body)
	}
	if state == s.nodeState {
		return false, nil
	}
	s.nodeState, s.isStuck, s.progressAt = state, false, at
	if s.isDial() {
		s.phase, s.responseTime, s.heardAt, s.sentAt = serving, at-s.heardAt, at, at
		s.pingTime = s.responseTime
		s.address.noteOpened(s)
	}
	return true, nil
}
