package holdfast

import (
	"context"
	"net"
	"strings"
)

const noResponse = "no response"

// outage records how each address has failed since the cell's last usable response. It is used only
// for messages. The mutex of the cell guards it.
type outage []addressFailure

type addressFailure struct {
	target
	err      error // the latest error; nil if the address has only been unresponsive
	isSilent bool  // it has been unresponsive since that error
}

// with records an error, or a silence if err is nil. It forgets addresses that have been
// removed from DNS.
func (o outage) with(t target, err error) outage {
	var kept outage
	latest := addressFailure{t, err, err == nil}
	for _, each := range o {
		if each.target == t && err == nil {
			latest.err = each.err
		} else if each.target != t && (each.endpoint != t.endpoint || each.isCurrent()) {
			kept = append(kept, each)
		}
	}
	return append(kept, latest)
}

// describe lists each endpoint's failure, after the cause unless that is one of them. The cause may
// be nil. The result is empty if nothing has failed.
func (o outage) describe(endpoints []*endpoint, cause error) string {
	var parts []string
	if cause != nil && !o.includes(cause) {
		parts = append(parts, cause.Error())
	}
	if len(o) > 0 {
		for _, e := range endpoints {
			parts = append(parts, o.describeEndpoint(e)...)
		}
	}
	return printable(strings.Join(parts, "; "))
}

func (o outage) includes(cause error) bool {
	for _, each := range o {
		if each.err != nil && each.err.Error() == cause.Error() {
			return true
		}
	}
	return false
}

func (o outage) describeEndpoint(e *endpoint) (parts []string) {
	name := net.JoinHostPort(e.url.Hostname(), e.port)
	if e.socket != "" {
		name = "unix:" + e.socket
	}
	var own outage
	for _, each := range o {
		if each.endpoint == e {
			own = append(own, each)
		}
	}
	switch len(own) {
	case 0:
		return []string{name + ": not reached"}
	case 1:
		return []string{name + ": " + own[0].text()}
	}
	for _, each := range own {
		parts = append(parts, name+" ("+each.address+"): "+each.text())
	}
	return parts
}

func (f addressFailure) text() string {
	if f.err == nil {
		return noResponse
	}
	text := strings.TrimPrefix(f.err.Error(), f.url.Host+": ")
	if f.isSilent && text != noResponse {
		return noResponse + " (earlier: " + text + ")"
	}
	return text
}

// noteAddress records an address's failure for error messages, or its silence if err is nil.
func (c *cell) noteAddress(t target, err error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.outage = c.outage.with(t, err)
}

// describeOutage returns each endpoint's failure, or an empty string if there is none.
func (c *cell) describeOutage() string {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.outage.describe(c.endpoints, c.failure)
}

// explain is like because, but the message names each endpoint's failure. The cause may be nil.
func (c *cell) explain(kind, cause error) error {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	details := c.outage.describe(c.endpoints, cause)
	// Programs often compare with context.Canceled directly, and it needs no explanation.
	if details == "" || cause == nil && kind == context.Canceled {
		return kind
	}
	explained := &causedError{kind, cause, details}
	if cause == nil && kind == context.DeadlineExceeded {
		return timeoutError{explained}
	}
	return explained
}

// timeoutError is a [net.Error], like the context.DeadlineExceeded that it explains.
type timeoutError struct{ *causedError }

func (timeoutError) Timeout() bool   { return true }
func (timeoutError) Temporary() bool { return true }

// unreachable explains an error of this kind, with the last attempt's error as its cause.
func (c *cell) unreachable(kind error) error { return c.explain(kind, c.lastFailure()) }

// unanswered returns the error of a request whose context is done, whether the request was sent or
// was waiting for others. An expired deadline matches errRequestTimeout even if no stream is
// silent yet, so a call must first check that its context is live.
func (c *cell) unanswered(ctx context.Context) error {
	err := c.unreachable(ctx.Err())
	if err == context.DeadlineExceeded {
		return timeoutError{&causedError{kind: err, details: noResponse}}
	}
	return err
}
