// When an observer of keys gives up because other cells respond. go_test.py adds this file to a copy
// of the package.
package holdfast

import (
	"errors"
	"testing"
	"time"
)

type plannedTimer struct{ at time.Duration } // at is 0 once it is stopped

func (p *plannedTimer) Stop() bool               { p.at = 0; return true }
func (p *plannedTimer) Reset(time.Duration) bool { panic("unexpected") }

func TestOnlyThirtySecondsOfOtherCellsStopAnObserver(t *testing.T) {
	realNow, realAfterFunc := now, afterFunc
	defer func() { now, afterFunc = realNow, realAfterFunc }()
	other := &answerError{cause: &foreignCellError{&Error{"unavailable", "no leader"}}}
	own := &answerError{cause: &Error{"unavailable", "no leader"}}
	proxy := &answerError{cause: errors.New("HTTP 502")}

	for name, each := range map[string]struct {
		failures map[int]error // by second
		stopsAt  int           // 0 for never
	}{
		"after a restore":           {map[int]error{1: other, 17: other, 25: other, 29: other}, 31},
		"after a long outage":       {map[int]error{1: proxy, 60: other, 83: other, 85: proxy}, 90},
		"between hung addresses":    {map[int]error{1: other, 20: other, 40: other}, 40},
		"with one stray response":   {map[int]error{1: other, 25: proxy, 35: proxy}, 0},
		"if the own cell responds":  {map[int]error{1: other, 25: other, 29: own, 35: other}, 0},
		"once the own cell is gone": {map[int]error{1: other, 9: own, 10: other, 35: other}, 40},
	} {
		var clock time.Duration
		timer := &plannedTimer{}
		now = func() time.Duration { return clock }
		afterFunc = func(d time.Duration, _ func()) funcTimer {
			timer.at = clock + longer(d, 0)
			return timer
		}
		others := &otherCells{}
		for ; clock < 100*time.Second && (timer.at == 0 || clock < timer.at); clock += time.Second {
			if err := each.failures[int(clock.Seconds())]; err != nil {
				others.noteFailure(err)
			}
		}
		if timer.at != time.Duration(each.stopsAt)*time.Second {
			t.Errorf("%s, it stops at %v instead of %d s", name, timer.at, each.stopsAt)
		}
	}
}
