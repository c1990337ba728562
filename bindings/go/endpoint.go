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
	"net/url"
	"sort"
	"strings"
	"sync"
	"time"
)

const (
	defaultPort    = "7420"
	resolveEvery   = 2 * time.Second
	connectWithin  = 30 * time.Second
	maxAnswerBytes = 4 << 20
)

// endpoint is one entry of Config.Endpoints, with its addresses and its connections.
type endpoint struct {
	url         *url.URL
	port        string
	socket      string // the path, if it is a unix socket
	credentials *credentials
	resolved    chan struct{} // closed after the first look-up

	mutex     sync.Mutex
	addresses []string
	resolveAt time.Duration
	resolving bool
	tls       *tls.Config // of the transport
	transport *http.Transport
}

// target is one address of an endpoint.
type target struct {
	*endpoint
	address string
}

func newEndpoint(text string, credentials *credentials) (*endpoint, error) {
	e := &endpoint{credentials: credentials, resolved: make(chan struct{})}
	full, isBare := text, !strings.Contains(text, "://")
	if strings.HasPrefix(text, "unix:") {
		e.socket, full = strings.TrimPrefix(text, "unix:"), "http://localhost"
	} else if isBare && credentials.current() != nil {
		full = "https://" + text
	} else if isBare {
		full = "http://" + text
	}
	var err error
	e.url, err = url.Parse(strings.TrimSuffix(full, "/"))
	if err != nil || e.url.Hostname() == "" || e.url.Scheme != "http" && e.url.Scheme != "https" {
		return nil, fmt.Errorf("the endpoint %q must be HOST:PORT, a URL or unix:PATH", text)
	}
	if e.port = e.url.Port(); e.port == "" && isBare {
		e.port = defaultPort
	} else if e.port == "" {
		e.port = map[string]string{"http": "80", "https": "443"}[e.url.Scheme]
	}
	e.addresses = []string{e.url.Hostname()}
	if e.socket != "" || net.ParseIP(e.url.Hostname()) != nil {
		e.resolving = true // for ever: there is nothing to look up
		close(e.resolved)
	}
	return e, nil
}

// targets never waits for DNS, because a renewal must not. It returns the last known addresses.
func (e *endpoint) targets(ctx context.Context) (all []target) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if !e.resolving && now() >= e.resolveAt {
		e.resolving = true
		go e.resolve(ctx)
	}
	for _, address := range e.addresses {
		all = append(all, target{e, address})
	}
	return all
}

func (e *endpoint) resolve(ctx context.Context) {
	addresses, err := net.DefaultResolver.LookupHost(ctx, e.url.Hostname())
	sort.Strings(addresses)
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if err == nil && len(addresses) > 0 { // under "hosts: files", Go 1.19 may give neither
		e.addresses = addresses
	}
	if e.resolveAt == 0 {
		close(e.resolved)
	}
	e.resolving, e.resolveAt = false, now()+resolveEvery
}

// connections begins a new pool when the certificates change: a connection keeps its first ones.
func (e *endpoint) connections() *http.Transport {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	config := e.credentials.current()
	if e.transport != nil && e.tls == config {
		return e.transport
	}
	if e.transport != nil {
		e.transport.CloseIdleConnections()
	}
	own := &tls.Config{MinVersion: tls.VersionTLS12}
	if config != nil {
		own = config.Clone()
	}
	if own.ServerName == "" {
		own.ServerName = e.url.Hostname()
	}
	e.tls, e.transport = config, &http.Transport{
		DialContext: e.dial, TLSClientConfig: own, TLSHandshakeTimeout: connectWithin,
		MaxIdleConnsPerHost: maxOpenings, IdleConnTimeout: time.Minute,
	}
	return e.transport
}

func (e *endpoint) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if e.socket != "" {
		network, address = "unix", e.socket
	}
	return (&net.Dialer{Timeout: connectWithin}).DialContext(ctx, network, address)
}

// try sends a request once.
func (t target) try(ctx context.Context, method, path string, body fields) (*answer, error) {
	sent := now()
	status, text, err := t.exchange(ctx, method, path, body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", t.url.Host, err)
	}
	got, err := readAnswer(method, status, text)
	if err != nil {
		return nil, &answerError{t.url.Host, err}
	}
	got.sent = sent
	return got, nil
}

func (t target) exchange(
	ctx context.Context, method, path string, body fields,
) (int, []byte, error) {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body) // it has only strings, numbers and lists
	}
	where := *t.url
	where.Host = net.JoinHostPort(t.address, t.port)
	call, err := http.NewRequestWithContext(ctx, method, where.String()+path, bytes.NewReader(text))
	if err != nil {
		return 0, nil, err
	}
	call.Host = t.url.Host
	call.Header.Set("Content-Type", "application/json")
	response, err := t.connections().RoundTrip(call)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	return response.StatusCode, text, err
}

// answerError is the failure of a try that has reached an HTTP server.
type answerError struct {
	host  string
	cause error
}

func (e *answerError) Error() string { return e.host + ": " + e.cause.Error() }
func (e *answerError) Unwrap() error { return e.cause }
