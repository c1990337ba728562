package holdfast

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Test for these with [errors.Is]. The returned error also wraps its cause, if one is known.
var (
	// ErrLocked means that TryLock found the lock held.
	ErrLocked = errors.New("holdfast: the lock is taken")
	// ErrLost means that a lock or a session was lost before it was released.
	ErrLost = errors.New("holdfast: the lock was lost")
	// ErrConflict means that a key didn't have the revision that a transaction required.
	ErrConflict = errors.New("holdfast: a key doesn't have the required revision")
	// ErrUnavailable means that the cell didn't respond, or that the endpoints lead to two cells.
	ErrUnavailable = errors.New("holdfast: the cell is unavailable")
	// ErrClosed means that the client or the session is closed.
	ErrClosed = errors.New("holdfast: the client or session is closed")
)

// errRequestTimeout matches a context.DeadlineExceeded that expired while the cell didn't respond.
var errRequestTimeout = errors.New("a request timed out")

// Error reports a rejected request. Code is an error code of the HTTP API, and Message is the text
// that the node sent. The Error method returns one printable line.
type Error struct{ Code, Message string }

func (e *Error) Error() string { return printable(e.Code) + ": " + nodeMessage(e.Message) }

// withCause appends the cause's message without repeating the package's prefix.
func withCause(summary string, cause error) string {
	return summary + ": " + strings.TrimPrefix(cause.Error(), "holdfast: ")
}

// causedError matches both its kind and its cause. Go 1.19's fmt.Errorf wraps only one error.
type causedError struct {
	kind, cause error
	details     string // if set, it replaces the cause's message, and the cause may be nil
}

func because(kind, cause error) error {
	if cause == nil {
		return kind
	}
	return &causedError{kind: kind, cause: cause}
}

func (e *causedError) Error() string {
	if e.details != "" {
		return e.kind.Error() + ": " + e.details
	}
	return withCause(e.kind.Error(), e.cause)
}

func (e *causedError) Is(target error) bool {
	if target == errRequestTimeout {
		return e.kind == context.DeadlineExceeded
	}
	return errors.Is(e.kind, target)
}

func (e *causedError) Unwrap() error { return e.cause }

// lostLockError is an [ErrLost] that names the lock.
type lostLockError struct {
	summary string
	cause   error
}

func (e *lostLockError) Error() string        { return withCause(e.summary, e.cause) }
func (e *lostLockError) Is(target error) bool { return target == ErrLost }
func (e *lostLockError) Unwrap() error        { return e.cause }

// nameLoss adds the lock's name to an [ErrLost], and returns any other error unchanged.
func nameLoss(lock string, err error) error {
	return rewordLoss("holdfast: lost lock %q", lock, err)
}

// nameFailedAcquire rewords an [ErrLost] for a session that was lost while it acquired the lock.
func nameFailedAcquire(lock string, err error) error {
	return rewordLoss("holdfast: can't acquire lock %q because the session was lost", lock, err)
}

func rewordLoss(format, lock string, err error) error {
	if loss, ok := err.(*causedError); ok && loss.kind == ErrLost {
		return &lostLockError{fmt.Sprintf(format, lock), loss.cause}
	}
	return err
}

// addressError is the failure of a stream or of an attempt.
type addressError struct {
	host  string
	cause error
}

func (e *addressError) Error() string { return e.host + ": " + e.cause.Error() }
func (e *addressError) Unwrap() error { return e.cause }

// foreignCellError marks a node of a cell other than the client's own, which counts as unreachable.
type foreignCellError struct{ cause error }

func (e *foreignCellError) Error() string { return e.cause.Error() }
func (e *foreignCellError) Unwrap() error { return e.cause }

func isForeign(err error) bool {
	var foreign *foreignCellError
	return errors.As(err, &foreign)
}

func hasCode(err error, code string) bool {
	refusal, ok := err.(*Error)
	return ok && refusal.Code == code
}
