package holdfast

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
)

// restoreCheck tells a restore of the client's cell from an older copy, such as the cell from which
// the client's own was restored. Their IDs look alike, but only a restore has a higher revision.
type restoreCheck struct {
	ownRevision uint64 // a revision of the client's own cell, or 0 if none is known
	id          string // of the latest copy that has shown a higher revision, or empty
}

// copyError marks a response from a copy of the client's own cell, which may be older or newer.
type copyError struct {
	own, other string
	isRestore  bool
}

func (e *copyError) Error() string {
	if !e.isRestore {
		return twoCells(e.own, e.other).Error()
	}
	return fmt.Sprintf("the cell was restored: this client uses cell %s, but a node belongs to "+
		"cell %s, so restart the program or make a new client", e.own, e.other)
}

// asCopy returns nil unless err comes from a copy of the client's own cell.
func asCopy(err error) (found *copyError) {
	errors.As(err, &found)
	return found
}

func isRestored(err error) bool {
	found := asCopy(err)
	return found != nil && found.isRestore
}

// noteOwnLease takes a lease ID of the client's own cell, which is the revision that opened it.
func (c *cell) noteOwnLease(number string) {
	if revision, err := strconv.ParseUint(number, 16, 64); err == nil {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		c.restore.ownRevision = revision
	}
}

// checkForRestore asks the node of s for its revision, if err shows that it belongs to a copy that
// isn't known to be a restore. The caller must hold the mutex of the stream's set.
func (c *cell) checkForRestore(at time.Duration, s *stream, err error) {
	c.mutex.Lock()
	own := c.restore.ownRevision
	c.mutex.Unlock()
	found := asCopy(err)
	if found == nil || found.isRestore || own == 0 {
		return
	}
	s.send(at, message{line: "GET /v1/status?stale=true"}, func(got outcome) {
		var status struct {
			Revision uint64 `json:",string"`
		}
		if got.origin == found.other && json.Unmarshal(got.body, &status) == nil &&
			status.Revision > own {
			c.mutex.Lock()
			defer c.mutex.Unlock()
			c.restore.id = found.other
		}
	})
}
