package holdfast

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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

var statusRequest = request{method: http.MethodGet, path: "/v1/status?stale=true"}

// survey asks every address for its cell ID before the client's first lock. Two cells could grant
// the same lock, so a client that finds two uses neither.
type survey struct {
	done chan struct{}
	err  error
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

// mayBeOtherCell reports whether err may come from a cell other than the pinned one. That includes
// the rejections unknownHost and unauthenticated, which a node may send without its cell ID.
func (c *cell) mayBeOtherCell(err error) bool {
	var refusal *Error
	return c.named != "" && (isForeign(err) || errors.As(err, &refusal) &&
		(refusal.Code == "unknownHost" || refusal.Code == "unauthenticated"))
}

// confirmedID is empty until a survey has confirmed the client's cell.
func (c *cell) confirmedID() string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.id
}

// checkID returns an error if id belongs to a cell other than the client's own.
func (c *cell) checkID(id string) error {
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

// askForOrigin identifies the cell behind an address whose response had no Holdfast-Cell header,
// and fails if that is another cell. It is best effort, because a proxy may not forward the route:
// without a status, it returns an empty ID and no error.
func (c *cell) askForOrigin(ctx context.Context, t target) (string, error) {
	ctx, cancel := withTimeout(ctx, surveyWithin)
	defer cancel()
	asked := statusRequest
	asked.acceptsAnyCell = true
	got, err := c.pool.try(ctx, t, asked)
	if err != nil && (isHungUp(ctx) || isOutOfDescriptors(err)) {
		// Fail if the client itself cancelled the status request or had no file descriptor for it.
		// Otherwise a local shortage would let a response from another cell pass unchecked.
		return "", err
	}
	if got == nil || got.Cell == "" {
		return "", nil
	}
	if err := c.checkID(got.Cell); err != nil {
		return "", &answerError{t.url.Host, http.StatusOK, err}
	}
	return got.Cell, nil
}

// confirm binds the client permanently to the cell with the given ID. It fails if the endpoints
// also lead to another cell.
func (c *cell) confirm(ctx context.Context, id string) error {
	c.mutex.Lock()
	if c.survey == nil {
		c.survey = &survey{done: make(chan struct{})}
		go c.runSurvey(c.survey, id) // the survey continues if the caller gives up
	}
	s := c.survey
	c.mutex.Unlock()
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

func (c *cell) runSurvey(s *survey, id string) {
	var agreeing []target
	if agreeing, s.err = c.askAddresses(id); s.err == nil {
		c.startNearby(agreeing)
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if s.err == nil {
		c.id = id
	} else {
		c.survey = nil
	}
	close(s.done)
}

// askAddresses returns the addresses that report this cell ID, and fails if one reports another.
func (c *cell) askAddresses(id string) (agreeing []target, _ error) {
	lookups, cancel := withTimeout(c.ctx, surveyWithin)
	defer cancel()
	for _, e := range c.endpoints {
		select {
		case <-e.resolved:
		case <-lookups.Done():
		}
	}
	targets := c.targets(nil)
	if len(targets) == 1 {
		return nil, nil
	}
	ctx, stop := withTimeout(c.ctx, surveyWithin)
	defer stop()
	type status struct {
		from target
		*answer
	}
	answers := make(chan status, len(targets))
	for _, t := range targets {
		go func(t target) {
			got, _ := c.pool.try(ctx, t, statusRequest)
			answers <- status{t, got}
		}(t)
	}
	for range targets {
		got := <-answers
		if got.answer == nil || got.Cell == "" || c.checkFamily(got.Cell) != nil {
			continue
		}
		if got.Cell != id {
			return nil, twoCells(id, got.Cell)
		}
		if agreeing = append(agreeing, got.from); 2*len(agreeing) > len(targets) {
			defer afterFunc(surveyAfterAMajority, stop).Stop()
		} else if len(got.Nodes) >= len(targets) {
			defer afterFunc(surveyWithMembers, stop).Stop()
		}
	}
	return agreeing, nil
}
