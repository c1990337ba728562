package holdfast

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// A larger body uses the second set of streams. Even moderate bodies add up: on a low-bandwidth
// link, a hundred of 10 KB would delay a renewal by seconds.
const largeBodyBytes = 1 << 10

type request struct {
	method, path string
	body         any
	ttl          time.Duration
	wait         time.Duration       // how long the node may hold the request open
	check        func(*answer) error // if it returns an error, the attempt has failed
	// unused receives the discarded responses. It is set only for a request that opens a session.
	unused func(*answer)
	// late, if set, receives the first successful response after the caller has given up.
	late func(*answer)
	// onFailure, if set, receives the error of each failed attempt, in the caller's goroutine.
	onFailure func(error)

	givesUp     bool // it fails at once if the addresses refuse TLS or the upgrade
	isRenewal   bool // it is the renewer's
	isAboutKeys bool // the response is a keysAnswer
}

// message is a request as a stream sends it, without an ID.
type message struct {
	line string
	body []byte
	wait time.Duration
}

func (r *request) opensSession() bool { return r.unused != nil }

func (r *request) isRead() bool { return r.method == http.MethodGet }

// isLarge reports whether the request or its response may occupy a low-bandwidth link for long.
func (r *request) isLarge(m message) bool {
	return r.isRead() || len(m.body) > largeBodyBytes && !r.isRenewal
}

// encode can't fail, because a body has only strings, numbers and lists.
func (r *request) encode() message {
	m := message{line: r.method + " " + r.path, wait: r.wait}
	switch body := r.body.(type) {
	case nil:
		if r.wait > 0 {
			m.line += fmt.Sprintf("&waitMs=%d", r.wait.Milliseconds())
		}
	case *change:
		waiting := *body
		waiting.WaitMs = r.wait.Milliseconds()
		m.body, _ = json.Marshal(&waiting)
	default:
		m.body, _ = json.Marshal(body)
	}
	return m
}
