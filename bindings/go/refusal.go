package holdfast

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"
)

const (
	// With cell:ID, a refusal may come from another cell behind a load balancer.
	pinnedRefusals = 4
	// How long a node's rejection of the client waits for addresses that may accept it.
	rejectionGrace = time.Second
)

// upgradeError means that an HTTP server responded, but didn't open a stream.
type upgradeError struct {
	status    int
	cell      string // from the Holdfast-Cell header, or empty
	body      []byte
	fromNode  *Error // set if the body is a node's error
	rejection *Error // set if that error rejects the client itself, as for a ban
}

func newUpgradeError(status int, cell string, body []byte) *upgradeError {
	e := &upgradeError{status: status, cell: strings.ToLower(cell), body: body}
	var got answer
	if json.Unmarshal(body, &got) != nil || got.Error == nil || got.Error.Code == "" {
		return e
	}
	e.fromNode = got.Error
	if (status == http.StatusForbidden || status == http.StatusMisdirectedRequest) &&
		finalCodes[got.Error.Code] == status {
		e.rejection = got.Error
	}
	return e
}

func (e *upgradeError) Error() string {
	if e.rejection != nil {
		return e.rejection.Error()
	}
	response := fmt.Sprintf("HTTP %d: %.200q", e.status, e.body)
	if e.fromNode != nil {
		response = fmt.Sprintf("HTTP %d: %v", e.status, e.fromNode)
	}
	if e.isTemporary() {
		return response
	}
	return "can't open a stream, which needs nodes of 0.10.0 or later, and a proxy that forwards " +
		"WebSockets: " + response
}

func (e *upgradeError) Unwrap() error {
	if e.rejection == nil {
		return nil
	}
	return e.rejection
}

func (e *upgradeError) isTemporary() bool {
	return e.status >= 500 || e.status == http.StatusRequestTimeout ||
		e.status == http.StatusTooManyRequests
}

// asUpgradeError returns nil for any other error, and for the response of another cell.
func asUpgradeError(err error) (found *upgradeError) {
	if !isForeign(err) {
		errors.As(err, &found)
	}
	return found
}

// checkOrigin marks the error of a connection as foreign if another cell has refused the upgrade.
func (c *cell) checkOrigin(err error) error {
	if refused := asUpgradeError(err); refused != nil && bareCellID.MatchString(refused.cell) {
		if wrongCell := c.checkID(refused.cell); wrongCell != nil {
			return &foreignCellError{because(wrongCell, err)}
		}
	}
	return err
}

// isRefusal reports whether a dial has failed in a way that a retry won't change.
func isRefusal(err error) bool {
	if err == nil || isForeign(err) {
		return false
	}
	if refused := asUpgradeError(err); refused != nil {
		return !refused.isTemporary()
	}
	// Go 1.19 has no common type for a rejected certificate or protocol.
	return strings.Contains(err.Error(), "x509: ") || strings.Contains(err.Error(), "tls: ")
}

func isRejection(err error) bool {
	refused := asUpgradeError(err)
	return refused != nil && refused.rejection != nil
}

// refusal returns the error with which a request fails while no stream is open, or nil if it should
// keep waiting. A node's own rejection tells the user most, so it is preferred.
func (r *race) refusal(at time.Duration) (refusal error) {
	haveAllFailed := true
	for _, a := range r.set.addresses {
		switch {
		case a.failure == nil:
			haveAllFailed = false
		case !isRefusal(a.failure):
		case a.failedAt < r.began || r.set.cell.named != "" && a.failures < pinnedRefusals:
			return nil
		case !isRejection(refusal):
			refusal = a.failure
		}
	}
	if isRejection(refusal) && !r.isRenewal &&
		(haveAllFailed || r.set.isDue(at, r.began+rejectionGrace)) {
		return refusal
	}
	if r.givesUp && haveAllFailed {
		return refusal
	}
	return nil
}
