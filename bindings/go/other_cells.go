package holdfast

import (
	"context"
	"errors"
	"sync"
	"time"
)

// A campaign that begins within this time after another one continues that one's count. Without
// this, the count would never reach 30 s, because Lead starts a new campaign whenever one has
// failed to open a session for that long.
const campaignResumesWithin = 5 * time.Second

var errReplaced = errors.New("only another cell has responded for 30 s")

// otherCells fails observers and campaigns once other cells, and only those, have been responding
// for giveUpAfter. A client never switches cells, so after a restore they would wait for ever.
type otherCells struct {
	mutex         sync.Mutex
	calls         map[*waitingCall]struct{}
	areResponding bool          // since the last response of the client's own cell
	lastCampaign  *waitingCall  // the latest one that ended while it was counting, or nil
	lastEndedAt   time.Duration // when that one ended
}

// waitingCall is a campaign, or one read of an observer.
type waitingCall struct {
	// A campaign counts only restores of the client's cell. If Lead failed because of an older or
	// unrelated cell, the restarted program would accept that cell.
	isCampaign bool
	giveUp     func()
	since      time.Duration
	latest     error // the latest counted response, or nil
	timer      funcTimer
}

// unlessReplaced runs the call, and cancels it if other cells have replaced the client's own.
func (o *otherCells) unlessReplaced(
	ctx context.Context, isCampaign bool, call func(context.Context) error,
) error {
	untilReplaced, giveUp := context.WithCancel(ctx)
	defer giveUp()
	w := &waitingCall{isCampaign: isCampaign, giveUp: giveUp}
	o.add(w)
	err := call(untilReplaced)
	hasGivenUp := untilReplaced.Err() != nil && ctx.Err() == nil
	if latest := o.remove(w, hasGivenUp); err != nil && hasGivenUp {
		return because(ErrUnavailable, because(errReplaced, latest))
	}
	return err
}

func (o *otherCells) add(w *waitingCall) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.calls == nil {
		o.calls = map[*waitingCall]struct{}{}
	}
	o.calls[w] = struct{}{}
	if w.isCampaign && o.lastCampaign != nil && now() < o.lastEndedAt+campaignResumesWithin {
		w.since, w.latest = o.lastCampaign.since, o.lastCampaign.latest
	}
}

func (o *otherCells) remove(w *waitingCall, hasGivenUp bool) (latest error) {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	delete(o.calls, w)
	w.stopTimer()
	if w.isCampaign && hasGivenUp {
		o.lastCampaign = nil // or a program that campaigns in a loop would spin
	} else if w.isCampaign && w.latest != nil {
		o.lastCampaign, o.lastEndedAt = w, now()
	}
	return w.latest
}

func (o *otherCells) noteFailure(err error) {
	var fromNode *Error
	if !isForeign(err) {
		if errors.As(err, &fromNode) { // the client's own cell still exists, but may have no leader
			o.noteOwnCell()
		}
		return
	}
	o.mutex.Lock()
	defer o.mutex.Unlock()
	o.areResponding = true
	isRestore := isRestored(err)
	for w := range o.calls {
		if isRestore || !w.isCampaign {
			w.count(err)
		}
	}
}

func (o *otherCells) noteOwnCell() {
	o.mutex.Lock()
	defer o.mutex.Unlock()
	if o.areResponding {
		o.areResponding, o.lastCampaign = false, nil
		for w := range o.calls {
			w.stopTimer()
			w.latest = nil
		}
	}
}

func (w *waitingCall) count(response error) {
	if w.latest == nil {
		w.since = now()
	}
	w.latest = response
	// The timer starts only when a pause may delay the next response beyond the limit. One
	// stray response at the start of an outage therefore doesn't fail the call.
	if left := w.since + giveUpAfter - now(); left <= longestPause && w.timer == nil {
		w.timer = afterFunc(left, w.giveUp)
	}
}

func (w *waitingCall) stopTimer() {
	if w.timer != nil {
		w.timer.Stop()
	}
	w.timer = nil
}
