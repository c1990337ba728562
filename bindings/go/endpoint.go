package holdfast

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	defaultPort  = "7420"
	resolveEvery = 2 * time.Second
)

// cellItem matches "cell:" with a port (a host named cell), with a cell ID, or with anything else,
// which is an error.
var cellItem = regexp.MustCompile(`^cell:(?:(0*\d{1,5})(?:/|$)|([0-9a-fA-F]{16})$|)`)

var (
	// pastedCell matches "cell ID" and "cell=ID". The console prints "Cell ID".
	pastedCell = regexp.MustCompile(`(?i)(^|[,\s\pZ])cell[=\s\pZ]+([0-9a-f]{16})($|[,\s\pZ])`)
	// brokenPin matches what withCanonicalCell leaves of those forms if the ID is invalid.
	brokenPin  = regexp.MustCompile(`(?i)(^|[,\s\pZ])cell($|[=,\s\pZ])`)
	bareCellID = regexp.MustCompile(`^[0-9a-fA-F]{16}$`)
)

// endpoint is one entry of Config.Endpoints, with its addresses.
type endpoint struct {
	url    *url.URL
	port   string
	socket string // the path, if it is a unix socket

	mutex      sync.Mutex
	addresses  []string // until a lookup succeeds, the host name itself
	isResolved bool     // the first lookup has finished, or none is needed
	resolveAt  time.Duration
}

// target is one address of an endpoint.
type target struct {
	*endpoint
	address string
}

// withCanonicalCell rewrites "cell ID" and "cell=ID" in a list of endpoints as cell:ID.
func withCanonicalCell(list string) string {
	for pastedCell.MatchString(list) { // adjacent matches share a separator, so one pass misses some
		list = pastedCell.ReplaceAllString(list, "${1}cell:${2}${3}")
	}
	return list
}

// takeCell separates the addresses from the ID in a cell:ID entry. The ID is empty without one.
func takeCell(texts []string) (addresses []string, id string, err error) {
	for _, text := range texts {
		if brokenPin.MatchString(text) {
			return nil, "", fmt.Errorf("holdfast: %q: write cell:ID with the 16 hex digits that "+
				"lockctl status prints, or cell:7420 for a host named cell", text)
		} else if item := cellItem.FindStringSubmatch(text); item == nil || item[1] != "" {
			addresses = append(addresses, text)
		} else if item[2] != "" && (id == "" || strings.EqualFold(id, item[2])) {
			id = strings.ToLower(item[2])
		} else {
			return nil, "", fmt.Errorf(
				"holdfast: %q: the endpoints may name one cell only, as cell:ID with 16 hex digits", text)
		}
	}
	return addresses, id, nil
}

func newEndpoint(text string, hasTLS bool) (*endpoint, error) {
	e := &endpoint{}
	full, isBare := text, !strings.Contains(text, "://")
	if strings.HasPrefix(text, "unix:") {
		e.socket, full = strings.TrimPrefix(text, "unix:"), "http://localhost"
	} else if isBare && hasTLS {
		full = "https://" + text
	} else if isBare {
		full = "http://" + text
	}
	var err error
	e.url, err = url.Parse(strings.TrimSuffix(full, "/"))
	if err != nil || text == "unix:" || !isEndpointURL(e.url) {
		return nil, fmt.Errorf("the endpoint %q must be HOST:PORT, a URL or unix:PATH", text)
	}
	if e.port = e.url.Port(); e.port == "" && isBare {
		e.port = defaultPort
	} else if e.port == "" {
		e.port = map[string]string{"http": "80", "https": "443"}[e.url.Scheme]
	}
	e.addresses = []string{e.url.Hostname()}
	if e.socket != "" || net.ParseIP(e.url.Hostname()) != nil {
		e.isResolved, e.resolveAt = true, never
	}
	return e, nil
}

// isEndpointURL rejects common typos that url.Parse accepts.
func isEndpointURL(u *url.URL) bool {
	host := u.Hostname()
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	return (u.Scheme == "http" || u.Scheme == "https") &&
		strings.Trim(host, "0123456789") != "" && !strings.ContainsAny(host, `;"'`) &&
		(strings.HasPrefix(u.Host, "[") || !strings.Contains(host, ":")) &&
		(u.Port() == "" || err == nil && port != 0)
}

// rejectPlaintext fails if the user has asked for TLS, but a TCP endpoint wouldn't use it.
func rejectPlaintext(endpoints []*endpoint, hasTLS bool) error {
	conflict := "TLS is configured"
	if !hasTLS {
		conflict = "another endpoint uses TLS"
		for _, e := range endpoints {
			hasTLS = hasTLS || e.usesTLS()
		}
	}
	for _, e := range endpoints {
		if hasTLS && e.socket == "" && !e.usesTLS() {
			return fmt.Errorf("holdfast: the endpoint %s is plaintext (http://), but %s: write https://",
				net.JoinHostPort(e.url.Hostname(), e.port), conflict)
		}
	}
	return nil
}

// preferTCP drops the sockets, unless there is no other endpoint. A client's identity is its unix
// user on a socket, but its certificate's name on TCP. A lease belongs to one identity, so a
// failover must not switch between them (A3).
func preferTCP(endpoints []*endpoint) []*endpoint {
	var tcp []*endpoint
	for _, e := range endpoints {
		if e.socket == "" {
			tcp = append(tcp, e)
		}
	}
	if len(tcp) == 0 {
		return endpoints
	}
	return tcp
}

func (e *endpoint) usesTLS() bool { return e.url.Scheme == "https" }

// targets returns the last known addresses. It never waits for DNS, which would delay renewals, but
// starts a lookup if one is due, and calls onResolved after it.
func (e *endpoint) targets(ctx context.Context, onResolved func()) (all []target, isResolved bool) {
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if now() >= e.resolveAt {
		e.resolveAt = never
		go func() {
			e.resolve(ctx)
			onResolved()
		}()
	}
	for _, address := range e.addresses {
		all = append(all, target{e, address})
	}
	return all, e.isResolved
}

// isCurrent is false once the endpoint's name no longer resolves to the address.
func (t target) isCurrent() bool {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	for _, address := range t.addresses {
		if address == t.address {
			return true
		}
	}
	return false
}

func (e *endpoint) resolve(ctx context.Context) {
	addresses, err := net.DefaultResolver.LookupHost(ctx, e.url.Hostname())
	sort.Strings(addresses)
	e.mutex.Lock()
	defer e.mutex.Unlock()
	if err == nil && len(addresses) > 0 { // with "hosts: files", Go 1.19 may return nil, nil
		e.addresses = addresses
	}
	e.isResolved, e.resolveAt = true, now()+resolveEvery
}

func (t target) connect(ctx context.Context) (net.Conn, error) {
	if t.socket != "" {
		return new(net.Dialer).DialContext(ctx, "unix", t.socket)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(t.address, t.port))
}
