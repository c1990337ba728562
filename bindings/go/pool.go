package holdfast

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	tryWithin      = 30 * time.Second
	idleTimeout    = time.Minute
	maxIdle        = maxOpenings + maxStarts
	maxAnswerBytes = 8 << 20
)

var header = http.Header{"Content-Type": {"application/json"}}

// Renewals overlap, so a node may wait for a slow leader instead of responding with 503 after 3 s.
var renewalHeader = http.Header{"Content-Type": {"application/json"},
	"Holdfast-Timeout-Ms": {"30000"}}

// pool makes single tries, and keeps their connections. The renewer has a pool to itself.
type pool struct {
	credentials *credentials
	checkID     func(cellID string) error
	hint        *leaderHint
	answeredAt  atomic.Int64

	mutex sync.Mutex
	idle  []connection // the most recently used one is last
}

// connection has a Transport to itself. A shared one gives a dialling request the next connection
// that comes free. That one's user then dials too, and so slow handshakes multiply.
type connection struct {
	*http.Transport
	to  target
	url string
	tls *tls.Config
}

// encoded is the body of a request that is already JSON.
type encoded []byte

// response is an HTTP response whose body hasn't been interpreted yet.
type response struct {
	status      int
	body        []byte
	sent        time.Duration
	origin      string // from the Holdfast-Cell header
	wrongCell   error  // the result of checking it
	namedLeader string // from the Holdfast-Leader header
}

// answerError is the failure of a try that has reached an HTTP server.
type answerError struct {
	host   string
	status int
	cause  error
}

func (e *answerError) Error() string { return e.host + ": " + e.cause.Error() }
func (e *answerError) Unwrap() error { return e.cause }

// isHungUp is false for a try that has merely run out of time.
func isHungUp(ctx context.Context) bool { return ctx.Err() == context.Canceled }

// try sends a request once. An answer that fails the request's check comes with an error.
func (p *pool) try(ctx context.Context, t target, r request) (*answer, error) {
	got, err := p.fetch(ctx, t, r)
	if err != nil {
		return nil, err
	}
	return p.read(t, r, got)
}

// fetch is the first half of try. It fails only if no response arrives.
func (p *pool) fetch(ctx context.Context, t target, r request) (response, error) {
	sent := now()
	head, text, err := p.exchange(ctx, t, r)
	if err != nil && ctx.Err() != nil { // it must not look like the end of the caller's context
		return response{}, fmt.Errorf("%s: no response", t.url.Host)
	}
	if err != nil {
		return response{}, fmt.Errorf("%s: %w", t.url.Host, err)
	}
	got := response{status: head.StatusCode, body: text, sent: sent,
		origin: cellInHeader(head.Header), namedLeader: head.Header.Get("Holdfast-Leader")}
	if got.origin != "" {
		got.wrongCell = p.checkID(got.origin)
	}
	if got.namedLeader != "" && got.wrongCell == nil {
		p.hint.noteLeader(t, got.namedLeader)
	}
	return got, nil
}

// read is the second half of try. It also reads each result of a batch.
func (p *pool) read(t target, r request, from response) (*answer, error) {
	if r.acceptsAnyCell {
		from.wrongCell = nil
	}
	got, err := readAnswer(r, from.status, from.body, from.wrongCell)
	if err == nil {
		got.sent, got.origin, got.namedLeader = from.sent, from.origin, from.namedLeader
		if r.check != nil {
			err = r.check(got)
		}
	}
	if err != nil {
		return got, &answerError{t.url.Host, from.status, err}
	}
	p.answeredAt.Store(int64(now()))
	return got, nil
}

// cellInHeader returns the ID of the responding node's cell, or "" if the header has none.
func cellInHeader(h http.Header) string {
	if id := h.Get("Holdfast-Cell"); bareCellID.MatchString(id) {
		return strings.ToLower(id)
	}
	return ""
}

func (p *pool) exchange(ctx context.Context, t target, r request) (*http.Response, []byte, error) {
	text, isEncoded := r.body.(encoded)
	if r.body != nil && !isEncoded {
		text, _ = json.Marshal(r.body) // it has only strings, numbers and lists
	}
	conn := p.take(t)
	call, err := http.NewRequestWithContext(ctx, r.method, conn.url+r.path, bytes.NewReader(text))
	if err != nil {
		return nil, nil, err
	}
	call.Host, call.Header = t.url.Host, header
	if strings.HasSuffix(r.path, "/renew") {
		call.Header = renewalHeader
	}
	response, err := conn.RoundTrip(call)
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
		response.Body.Close()
	}
	if err != nil {
		conn.CloseIdleConnections() // from Go 1.23 on, a dial outlasts its request
		return nil, nil, err
	}
	p.giveBack(ctx, conn)
	return response, text, nil
}

// take passes over the connections that began with other certificates.
func (p *pool) take(t target) connection {
	config := p.credentials.current()
	p.mutex.Lock()
	defer p.mutex.Unlock()
	for i := len(p.idle) - 1; i >= 0; i-- {
		if conn := p.idle[i]; conn.to == t && conn.tls == config {
			p.idle = append(p.idle[:i], p.idle[i+1:]...)
			return conn
		}
	}
	own := &tls.Config{MinVersion: tls.VersionTLS12}
	if config != nil {
		own = config.Clone()
		own.NextProtos = nil // a proxy would choose h2, which this Transport doesn't speak
	}
	if own.ServerName == "" {
		own.ServerName = t.url.Hostname()
	}
	where := *t.url
	where.Host = net.JoinHostPort(t.address, t.port)
	return connection{&http.Transport{DialContext: t.dial, TLSClientConfig: own,
		TLSHandshakeTimeout: tryWithin, IdleConnTimeout: idleTimeout, DisableCompression: true},
		t, where.String(), config}
}

func (p *pool) giveBack(ctx context.Context, conn connection) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if ctx.Err() != nil { // the client may be closed
		conn.CloseIdleConnections()
	} else if p.idle = append(p.idle, conn); len(p.idle) > maxIdle {
		p.idle[0].CloseIdleConnections()
		p.idle = p.idle[1:]
	}
}

// noteOverdue makes the next try dial, unless some connection has worked since this one was sent.
// A firewall that fails over silences all open connections, and each would cost a try.
func (p *pool) noteOverdue(sent time.Duration) {
	if time.Duration(p.answeredAt.Load()) < sent {
		p.closeIdle()
	}
}

func (p *pool) closeIdle() {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	for _, each := range p.idle {
		each.CloseIdleConnections()
	}
	p.idle = nil
}
