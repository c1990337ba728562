package holdfast

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Upper bounds on how long an unresponsive address delays the client's first lock.
const (
	surveyWithin = 3 * time.Second
	// Applies once a node reports at least as many members as the client has addresses.
	surveyWithMembers = time.Second
	// Applies once a majority of the addresses have reported the expected cell.
	surveyAfterAMajority = 250 * time.Millisecond
)

// survey waits for every address to report its cell, before the client's first lock or read. Two
// cells could grant the same lock, so a client that finds two uses neither.
type survey struct {
	id     string
	endsAt time.Duration
	done   chan struct{}
	err    error
}

// areCopies reports whether one cell was restored from the other, or both from a third.
func areCopies(one, other string) bool { return strings.HasPrefix(one, fmt.Sprintf("%.8s", other)) }

func twoCells(one, other string) error {
	advice := "stop the unwanted cell, or make a new client if the cell was replaced"
	if areCopies(one, other) {
		advice = "one is a copy, so list only the newer one's nodes, and make a new client to switch"
	}
	return fmt.Errorf("the endpoints belong to two cells, %s and %s: %s", one, other, advice)
}

// checkFamily accepts the ID of the cell that is pinned with cell:ID, and those of its restored
// copies, which have the same first half. Without a pinned cell, it accepts any ID.
func (c *cell) checkFamily(id string) error {
	if strings.HasPrefix(id, c.named[:len(c.named)/2]) {
		return nil
	}
	return &foreignCellError{
		fmt.Errorf("a node belongs to cell %.16s, but the endpoints name cell %s", id, c.named)}
}

// checkID returns an error if id belongs to a cell other than the client's own.
func (c *cell) checkID(id string) error {
	if id == noCell {
		return nil
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if err := c.checkFamily(id); err != nil || c.id == "" || c.id == id {
		return err
	}
	if areCopies(c.id, id) {
		return &foreignCellError{&copyError{c.id, id, id == c.restore.id}}
	}
	return &foreignCellError{twoCells(c.id, id)}
}

// confirm binds the client permanently to the cell with the given ID, which has responded in this
// set. It fails if the endpoints also lead to another cell.
func (c *cell) confirm(ctx context.Context, id string, set *streams) error {
	c.mutex.Lock()
	isFirst := c.survey == nil
	if isFirst {
		c.survey = &survey{id: id, endsAt: now() + surveyWithin, done: make(chan struct{})}
	}
	s := c.survey
	c.mutex.Unlock()
	if isFirst {
		set.startSurvey(s) // it continues if the caller gives up
	}
	select {
	case <-s.done:
	case <-ctx.Done():
		return c.unanswered(ctx)
	}
	err := s.err
	if err == nil {
		err = c.checkID(id)
	}
	if err != nil {
		return because(ErrUnavailable, err)
	}
	return nil
}

func (set *streams) startSurvey(s *survey) {
	set.mutex.Lock()
	defer set.mutex.Unlock()
	set.survey, set.usedAt = s, now()
	set.review(set.usedAt)
}

func (set *streams) reviewSurvey(at time.Duration) {
	s := set.survey
	if s == nil {
		return
	}
	all := len(set.addresses)
	known, agreeing := map[*address]bool{}, map[*address]bool{}
	for _, a := range set.addresses {
		if a.failure != nil {
			known[a] = true
		}
	}
	for _, each := range set.streams {
		if !each.takesRequests() || each.address.isDropped {
			continue
		}
		if known[each.address] = true; each.Cell == noCell || set.cell.checkFamily(each.Cell) != nil {
			continue
		}
		if each.Cell != s.id {
			set.finishSurvey(twoCells(s.id, each.Cell))
			return
		}
		if agreeing[each.address] = true; 2*len(agreeing) > all {
			s.endsAt = shorter(s.endsAt, at+surveyAfterAMajority)
		} else if each.Members >= all {
			s.endsAt = shorter(s.endsAt, at+surveyWithMembers)
		}
	}
	if len(known) == all || set.isDue(at, s.endsAt) {
		set.finishSurvey(nil)
	}
}

func (set *streams) finishSurvey(err error) {
	c, s := set.cell, set.survey
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if s.err, set.survey = err, nil; err == nil {
		c.id = s.id
	} else {
		c.survey = nil
	}
	close(s.done)
}
