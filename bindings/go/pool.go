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

// pool makes single tries, and keeps their connections. The renewer has a pool to itself.
type pool struct {
	credentials *credentials
	checkID     func(cellID string) error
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
	sent := now()
	response, text, err := p.exchange(ctx, t, r)
	if err != nil && ctx.Err() != nil { // it must not look like the end of the caller's context
		return nil, fmt.Errorf("%s: no answer", t.url.Host)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.url.Host, err)
	}
	var wrongCell error
	origin := cellInHeader(response.Header)
	if origin != "" && !r.acceptsAnyCell {
		wrongCell = p.checkID(origin)
	}
	got, err := readAnswer(r, response.StatusCode, text, wrongCell)
	if err == nil {
		if got.sent, got.origin = sent, origin; r.check != nil {
			err = r.check(got)
		}
	}
	if err != nil {
		return got, &answerError{t.url.Host, response.StatusCode, err}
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
	var text []byte
	if r.body != nil {
		text, _ = json.Marshal(r.body) // it has only strings, numbers and lists
	}
	conn := p.take(t)
	call, err := http.NewRequestWithContext(ctx, r.method, conn.url+r.path, bytes.NewReader(text))
	if err != nil {
		return nil, nil, err
	}
	call.Host, call.Header = t.url.Host, header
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
