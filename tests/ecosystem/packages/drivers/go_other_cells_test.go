// When an observer or a campaign gives up because other cells respond. go_test.py adds this file to
// a copy of the package.
package holdfast

import (
	"errors"
	"testing"
	"time"
)

type plannedTimer struct{ at time.Duration } // at is 0 once it is stopped

func (p *plannedTimer) Stop() bool               { p.at = 0; return true }
func (p *plannedTimer) Reset(time.Duration) bool { panic("unexpected") }

func TestOnlyThirtySecondsOfOtherCellsStopACall(t *testing.T) {
	realNow, realAfterFunc := now, afterFunc
	defer func() { now, afterFunc = realNow, realAfterFunc }()
	other := &addressError{cause: &foreignCellError{&Error{"unavailable", "no leader"}}}
	twin := &addressError{cause: &foreignCellError{&copyError{isRestore: true}}}
	own := &addressError{cause: &Error{"unavailable", "no leader"}}
	proxy := &addressError{cause: errors.New("HTTP 502")}
	end, begin := errors.New("the call ends"), errors.New("the next call begins")
	type events = map[int]error // by second

	for name, each := range map[string]struct {
		events             events
		observer, campaign int // when it stops, or 0 for never
	}{
		"after a restore":           {events{1: twin, 17: twin, 25: twin, 29: twin}, 31, 31},
		"with an unrelated cell":    {events{1: other, 17: other, 25: other, 29: other}, 31, 0},
		"with both":                 {events{1: other, 17: twin, 25: other, 42: twin}, 31, 47},
		"after a long outage":       {events{1: proxy, 60: twin, 83: twin, 85: proxy}, 90, 90},
		"between hung addresses":    {events{1: twin, 20: twin, 40: twin}, 40, 40},
		"with one stray response":   {events{1: twin, 25: proxy, 35: proxy}, 0, 0},
		"if the own cell responds":  {events{1: twin, 25: twin, 29: own, 35: twin}, 0, 0},
		"once the own cell is gone": {events{1: twin, 9: own, 10: twin, 35: twin}, 40, 40},
		"after a retry":             {events{1: twin, 25: twin, 30: end, 31: begin, 32: twin}, 0, 32},
		"after a late retry":        {events{1: twin, 25: twin, 30: end, 40: begin, 41: twin}, 0, 0},
		"if the own cell responds between two calls": {
			events{1: twin, 30: end, 31: own, 32: begin, 33: twin}, 0, 0},
	} {
		for isCampaign, stopsAt := range map[bool]int{false: each.observer, true: each.campaign} {
			var clock time.Duration
			timer := &plannedTimer{}
			now = func() time.Duration { return clock }
			afterFunc = func(d time.Duration, _ func()) funcTimer {
				timer.at = clock + longer(d, 0)
				return timer
			}
			others, call := &otherCells{}, &waitingCall{isCampaign: isCampaign}
			others.add(call)
			for ; clock < 100*time.Second && (timer.at == 0 || clock < timer.at); clock += time.Second {
				switch event := each.events[int(clock.Seconds())]; event {
				case nil:
				case end:
					others.remove(call, false)
				case begin:
					call = &waitingCall{isCampaign: isCampaign}
					others.add(call)
				default:
					others.noteFailure(event)
				}
			}
			if timer.at != time.Duration(stopsAt)*time.Second {
				t.Errorf("%s, %+v stops at %v instead of %d s", name, call, timer.at, stopsAt)
			}
		}
	}
}
