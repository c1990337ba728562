// A client of Holdfast's HTTP API for Go 1.19 and later, to copy. docs/http.md has its rules.
//
//	go run holdfast.go http://lock1:7420,http://lock2:7420 billing/ledger
//
// takes the lock, and keeps it until its standard input ends.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	openWithin = 30 * time.Second
	pause      = 50 * time.Millisecond
)

// ErrLost says that the session's deadline has passed, and that its locks are lost.
var ErrLost = errors.New("the session's deadline has passed")

// Error is a refusal by the cell.
type Error struct{ Code, Message string }

func (e *Error) Error() string { return e.Code + ": " + e.Message }

type fields = map[string]any

type answer struct {
	Session        string
	ValidForMs     int64
	Granted, Holds []struct{ Lock, Token string }
	Error          *Error
	sent           time.Time
}

func (a *answer) deadline() time.Time {
	return a.sent.Add(time.Duration(a.ValidForMs) * time.Millisecond)
}

// Session is a lease that renews itself. It makes one change at a time, so each goroutine opens
// its own. Any goroutine may call Holds.
type Session struct {
	nodes []string
	ttl   time.Duration
	path  string
	seq   int64

	mutex    sync.Mutex
	node     int
	deadline time.Time
	tokens   map[string]time.Time // of the locks that it holds, with the time of the grant's arrival
}

// Open takes the URLs of some nodes, or of a load balancer.
func Open(nodes []string, ttl time.Duration) (*Session, error) {
	s := &Session{nodes: nodes, ttl: ttl, path: "/v1/sessions",
		deadline: time.Now().Add(openWithin), tokens: map[string]time.Time{}}
	host, _ := os.Hostname()
	owner := fields{"host": host, "pid": os.Getpid()}
	opened, err := s.send("POST", "", fields{"ttlMs": ttl.Milliseconds(), "owner": owner}, 0)
	if err != nil {
		return nil, err
	}
	s.path += "/" + opened.Session
	s.deadline = opened.deadline()
	go s.renewUntilLost(opened)
	return s, nil
}

// Acquire returns the token. If ctx ends first, it gives up within a third of the TTL.
func (s *Session) Acquire(ctx context.Context, name string) (string, error) {
	s.seq++
	request := fields{"seq": s.seq, "locks": []fields{{"name": name}}}
	for ctx.Err() == nil {
		wait := s.ttl / 3
		if until, ok := ctx.Deadline(); ok && time.Until(until) < wait {
			wait = time.Until(until).Truncate(100*time.Millisecond) + 100*time.Millisecond
		}
		request["waitMs"] = wait.Milliseconds()
		got, err := s.send("POST", "/acquire", request, wait)
		if err != nil {
			return "", err
		}
		if len(got.Granted) == 1 {
			return s.keep(got.Granted[0].Token), nil
		}
	}
	s.seq++
	got, err := s.send("POST", "/cancel", fields{"seq": s.seq}, 0)
	if err != nil {
		return "", err
	}
	for _, hold := range got.Holds {
		if hold.Lock == name && !s.Holds(hold.Token) {
			return s.keep(hold.Token), nil
		}
	}
	return "", ctx.Err()
}

// Holds is to be asked before each step of the work. Give the token to what you write to.
func (s *Session) Holds(token string) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	_, found := s.tokens[token]
	return found && time.Now().Before(s.deadline)
}

// Release gives a lock back.
func (s *Session) Release(name, token string) error {
	s.locked(func() { delete(s.tokens, token) })
	s.seq++
	_, err := s.send("POST", "/release", fields{"seq": s.seq, "lock": name, "token": token}, 0)
	return err
}

// Close ends the session. If no node answers, the lease expires by itself.
func (s *Session) Close() error {
	s.locked(func() { s.tokens = map[string]time.Time{} })
	_, err := s.send("DELETE", "", fields{}, 0)
	s.locked(func() { s.deadline = time.Time{} })
	return err
}

func (s *Session) locked(work func()) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	work()
}

func (s *Session) keep(token string) string {
	s.locked(func() { s.tokens[token] = time.Now() })
	return token
}

func (s *Session) renewUntilLost(last *answer) {
	for err := error(nil); err == nil; {
		time.Sleep(time.Until(last.sent.Add(s.ttl / 3)))
		last, err = s.send("POST", "/renew", fields{}, 0)
	}
}

// send gives the same request to one node after another, until one answers or the deadline comes.
func (s *Session) send(method, route string, request fields, wait time.Duration) (*answer, error) {
	for ; ; time.Sleep(pause) {
		node, alive := 0, false
		s.locked(func() { node, alive = s.node, time.Now().Before(s.deadline) })
		if !alive {
			return nil, ErrLost
		}
		status, got := ask(method, s.nodes[node]+s.path+route, request, wait+s.ttl/6)
		if status != http.StatusServiceUnavailable {
			return got, s.learn(status, got)
		}
		s.locked(func() { s.node = (node + 1) % len(s.nodes) })
	}
}

func (s *Session) learn(status int, got *answer) error {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if !time.Now().Before(s.deadline) {
		return ErrLost
	}
	if status == http.StatusGone {
		s.deadline = time.Time{}
	}
	if got.Error != nil && status != http.StatusLocked {
		return got.Error
	}
	if got.Holds == nil {
		return nil
	}
	if got.deadline().After(s.deadline) {
		s.deadline = got.deadline()
	}
	held := map[string]bool{}
	for _, hold := range got.Holds {
		held[hold.Token] = true
	}
	for token, since := range s.tokens {
		// The answer can't know of a grant that came after its request.
		if !held[token] && since.Before(got.sent) {
			delete(s.tokens, token)
		}
	}
	return nil
}

// ask counts a node that is silent, or a proxy without one, as a 503.
func ask(method, url string, request fields, patience time.Duration) (int, *answer) {
	body, _ := json.Marshal(request)
	got := &answer{sent: time.Now()}
	call, err := http.NewRequest(method, url, bytes.NewReader(body))
	if err != nil {
		return http.StatusBadRequest, &answer{Error: &Error{"invalidArgument", err.Error()}}
	}
	call.Header.Set("Content-Type", "application/json")
	response, err := (&http.Client{Timeout: patience}).Do(call)
	if err != nil {
		return http.StatusServiceUnavailable, nil
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusNoContent {
		err = json.Unmarshal(text, got)
	}
	if err != nil || response.StatusCode > http.StatusNotImplemented {
		return http.StatusServiceUnavailable, nil
	}
	return response.StatusCode, got
}

func example(nodes, name string) error {
	session, err := Open(strings.Split(nodes, ","), 10*time.Second)
	if err != nil {
		return err
	}
	defer session.Close()
	token, err := session.Acquire(context.Background(), name)
	if err != nil {
		return err
	}
	fmt.Println("held", token)
	done := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(done)
	}()
	for session.Holds(token) {
		select {
		case <-done:
			return session.Release(name, token)
		case <-time.After(pause):
		}
	}
	return errors.New("the lock was lost")
}

func main() {
	if err := example(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
