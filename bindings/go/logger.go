package holdfast

import (
	"fmt"
	"log"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	logWindow       = 10 * time.Second
	lossesPerWindow = 10
	maxNamedLocks   = 3
	maxQueuedLines  = 64
	flushWithin     = time.Second
)

// logger rate-limits a client's warnings. It calls the application's Logf in a separate goroutine,
// so that Logf can't delay a renewal or the report of a loss.
type logger struct {
	logf func(format string, args ...any)

	mutex         sync.Mutex
	queue         []string
	written       chan struct{} // closed once the queue is written; nil while nothing is queued
	nextOverdueAt time.Duration
	hasNamedLocks bool // the last warning about an overdue renewal named a lock
	losses        int  // locks lost in the current logWindow
}

func newLogger(config Config) *logger {
	if config.Logf == nil {
		return &logger{logf: log.Printf}
	}
	return &logger{logf: config.Logf}
}

// overdue warns once per window. A warning without a lock, as for an idle session, doesn't suppress
// one that names locks.
func (l *logger) overdue(locks []string, causes string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if now() < l.nextOverdueAt && (l.hasNamedLocks || len(locks) == 0) {
		return
	}
	l.nextOverdueAt, l.hasNamedLocks = now()+logWindow, len(locks) > 0
	if causes == "" {
		causes = noResponse
	}
	l.enqueue("a renewal is overdue: " + describeRisk(locks) + causes)
}

func describeRisk(locks []string) string {
	switch len(locks) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("lock %q is at risk: ", locks[0])
	}
	more := ""
	if len(locks) > maxNamedLocks {
		locks, more = locks[:maxNamedLocks], fmt.Sprintf(" and %d more", len(locks)-maxNamedLocks)
	}
	quoted := make([]string, len(locks))
	for i, lock := range locks {
		quoted[i] = strconv.Quote(lock)
	}
	return "locks " + strings.Join(quoted, ", ") + more + " are at risk: "
}

func (l *logger) unanswered(name, causes string) {
	why := ""
	if causes != "" {
		why = ": " + causes
	}
	l.warn(fmt.Sprintf("the observer of %q has had no response for %.0f s%s",
		name, giveUpAfter.Seconds(), why))
}

func (l *logger) stalledWrite(lock string, cause error) {
	l.warn(fmt.Sprintf("a write under the lock %q has been retried for %.0f s: %s",
		lock, giveUpAfter.Seconds(), printable(cause.Error())))
}

func (l *logger) irreplaceable(refusal error) {
	l.warn("a new connection was refused, so the client depends on its old one: " +
		printable(refusal.Error()))
}

func (l *logger) election(name, what string, cause error) {
	l.electionLine(name, printable(withCause(what, cause)))
}

// electionLine takes text that is already escaped.
func (l *logger) electionLine(name, text string) {
	l.warn(fmt.Sprintf("election %q: %s", name, text))
}

// warn takes a complete line, because the application's Error method must not run under the mutex,
// which renewals need.
func (l *logger) warn(line string) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.enqueue(line)
}

func (l *logger) lost(h hold, cause error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.losses++; l.losses == 1 {
		time.AfterFunc(logWindow, l.endWindow)
	}
	if l.losses <= lossesPerWindow {
		l.enqueue(fmt.Sprintf("lost the lock %q (token %d): %v", h.Lock, h.Token, cause))
	}
}

func (l *logger) endWindow() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.losses > lossesPerWindow {
		l.enqueue(fmt.Sprintf("lost %d more locks", l.losses-lossesPerWindow))
	}
	l.losses = 0
}

func (l *logger) flush() {
	l.endWindow()
	l.waitUntilWritten()
}

// waitUntilWritten gives up after flushWithin, because Logf may block.
func (l *logger) waitUntilWritten() {
	l.mutex.Lock()
	written := l.written
	l.mutex.Unlock()
	if written != nil {
		select {
		case <-written:
		case <-time.After(flushWithin):
		}
	}
}

// enqueue drops the line if the queue is full. The caller must hold l.mutex.
func (l *logger) enqueue(line string) {
	if len(l.queue) < maxQueuedLines {
		l.queue = append(l.queue, line)
	}
	if l.written == nil {
		l.written = make(chan struct{})
		go l.writeQueue()
	}
}

func (l *logger) writeQueue() {
	l.mutex.Lock()
	for len(l.queue) > 0 {
		line := l.queue[0]
		l.queue = l.queue[1:]
		l.mutex.Unlock()
		l.write(line)
		l.mutex.Lock()
	}
	close(l.written)
	l.written = nil
	l.mutex.Unlock()
}

func (l *logger) write(line string) {
	defer func() { _ = recover() }() // a panic would crash the process, and lose all of its locks
	l.logf("holdfast: %s", line)
}
