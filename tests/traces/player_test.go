// The Go client's player, which players.py copies into the package and describes.

package holdfast

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"sort"
	"strings"
	"sync"
	"testing"
	"time"
)

const clockOrigin = time.Hour // the client takes a time of 0 to mean never

type command struct {
	Do, Name, Kind, Path, Cell, Body, Error, Election, Message string

	Endpoints, Names                             []string
	Hosts                                        map[string][]string
	Requests                                     []command
	Stream, Status, TTLMs, WaitMs, ToMs, Padding int
}

// player replaces the variables of outside.go. The client's own goroutines run against it.
type player struct {
	client  *Client
	cancels map[string]context.CancelFunc
	grants  sync.Map // by the name of their call

	mutex     sync.Mutex
	at        time.Duration
	alarms    []*alarm   // sorted by time
	listeners []listener // by the number of their stream
	reports   []fields
}

func TestPlay(t *testing.T) {
	// A goroutine that waits to start a garbage collection would look blocked to settle.
	debug.SetGCPercent(-1)
	runtime.GOMAXPROCS(1)
	p := &player{cancels: map[string]context.CancelFunc{}}
	now, newTimer, afterFunc, withTimeout = p.now, p.newTimer, p.afterFunc, p.withTimeout
	dial, random = p.dial, func() uint64 { return 0 }
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		if err := input.Decode(&c); err != nil {
			t.Fatal(err)
		}
		p.reports = []fields{}
		p.obey(c)
		p.advance(p.at)
		if err := json.NewEncoder(os.Stdout).Encode(p.reports); err != nil {
			t.Fatal(err)
		}
	}
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (p *player) obey(c command) {
	switch c.Do {
	case "connect":
		p.connect(c.Endpoints)
		p.resolve(c.Hosts)
	case "confirm":
		go p.client.cell.confirm(context.Background(), c.Cell, p.client.cell.main)
	case "start":
		for _, r := range c.Requests {
			go p.ask(p.newCall(r.Name), r)
			settle() // fixes their order
		}
	case "lock":
		for _, name := range c.Names {
			go p.lock(p.newCall(name), name, milliseconds(c.TTLMs))
			settle()
		}
	case "release":
		go p.release(c.Name)
	case "leader":
		go p.readLeader(p.newCall(c.Name), c)
	case "cancel":
		p.cancels[c.Name]()
	case "rotate":
		p.client.cell.credentials.config = &tls.Config{}
		p.client.cell.reviewStreams()
	case "resolve":
		p.resolve(c.Hosts)
		p.client.cell.reviewStreams()
	case "connected":
		p.listeners[c.Stream].onConnected()
	case "receive":
		p.listeners[c.Stream].onMessage([]byte(c.Message))
	case "bytes":
		p.listeners[c.Stream].onBytes()
	case "refuse":
		p.listeners[c.Stream].onClosed(newUpgradeError(c.Status, c.Cell, []byte(c.Body)))
	case "fail":
		p.listeners[c.Stream].onClosed(networkErrors[c.Error])
	case "close":
		go p.client.Close()
	case "advance":
		p.advance(milliseconds(c.ToMs))
	default:
		panic("unknown command " + c.Do)
	}
}

func (p *player) connect(endpoints []string) {
	if p.client != nil { // let the previous trace's goroutines exit
		for _, cancel := range p.cancels {
			cancel()
		}
		p.client.cell.close()
		settle()
	}
	p.at, p.alarms, p.listeners, p.reports = 0, nil, nil, []fields{}
	config := Config{Endpoints: endpoints, Logf: func(string, ...any) {}}
	if strings.HasPrefix(endpoints[0], "https:") {
		config.TLS = &tls.Config{} // stands for the first TLS files
	}
	var err error
	if p.client, err = Connect(config); err != nil {
		panic(err)
	}
}

// resolve gives the endpoints with host names their addresses, and prevents real lookups.
func (p *player) resolve(hosts map[string][]string) {
	for _, e := range p.client.cell.endpoints {
		if addresses, isName := hosts[e.url.Hostname()]; isName {
			e.addresses, e.isResolved, e.resolveAt = addresses, true, never
		} else if e.socket != "" {
			e.addresses = []string{e.socket} // replay.py tells the node by its path
		}
	}
}

func (p *player) newCall(name string) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	p.cancels[name] = cancel
	return ctx
}

func (p *player) ask(ctx context.Context, c command) {
	r := request{method: http.MethodPost, path: c.Path, ttl: milliseconds(c.TTLMs),
		body: &change{Reason: strings.Repeat("x", c.Padding)}, wait: milliseconds(c.WaitMs)}
	send := func() (*answer, error) { return p.client.cell.ask(ctx, ctx, r) }
	switch c.Kind {
	case "open":
		r.unused, r.givesUp = func(*answer) {}, true
		send = func() (*answer, error) { return p.client.cell.askInTurn(ctx, r) }
	case "renew":
		r.isRenewal = true
	case "read":
		r.method, r.body = http.MethodGet, nil
	}
	result := "ok"
	if got, err := send(); err != nil {
		result = "failed"
	} else if got.Error != nil {
		result = got.Error.Code
	}
	p.report("finish", fields{"name": c.Name, "result": result})
}

func (p *player) lock(ctx context.Context, name string, ttl time.Duration) {
	g, err := p.client.Lock(ctx, name, WithTTL(ttl))
	if p.finish(name, err); err != nil {
		return
	}
	p.grants.Store(name, g)
	<-g.Context().Done()
	if _, isUnreleased := p.grants.Load(name); isUnreleased {
		p.report("lose", fields{"name": name})
	}
}

func (p *player) release(name string) {
	g, _ := p.grants.LoadAndDelete(name)
	p.finish(name, g.(*Grant).Release())
}

func (p *player) readLeader(ctx context.Context, c command) {
	_, err := p.client.Leader(ctx, c.Election)
	p.finish(c.Name, err)
}

func (p *player) finish(name string, err error) {
	result := "ok"
	if err != nil {
		result = "failed"
	}
	p.report("finish", fields{"name": name, "result": result})
}

func (p *player) report(action string, details fields) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	details["action"], details["atMs"] = action, p.at.Milliseconds()
	p.reports = append(p.reports, details)
}

// -- the network ----------------------------------------------------------------------------------

var networkErrors = map[string]error{
	"reset": errors.New("connection reset"),
	"tls":   errors.New("remote error: tls: bad certificate"),
}

type fakeConnection struct {
	player *player
	stream int
}

func (p *player) dial(to target, _ *tls.Config, l listener) connection {
	p.mutex.Lock()
	stream := len(p.listeners)
	p.listeners = append(p.listeners, l)
	p.mutex.Unlock()
	p.report("dial", fields{"stream": stream, "host": to.address})
	return fakeConnection{p, stream}
}

func (c fakeConnection) send(line, body []byte) {
	c.player.report("send", fields{"stream": c.stream, "message": string(line) + string(body)})
}

func (c fakeConnection) close() { c.player.report("close", fields{"stream": c.stream}) }

// -- the clock ------------------------------------------------------------------------------------

type alarm struct {
	player *player
	at     time.Duration
	ring   func()
}

func (a *alarm) Stop() bool {
	p := a.player
	p.mutex.Lock()
	defer p.mutex.Unlock()
	for i, each := range p.alarms {
		if each == a {
			p.alarms = append(p.alarms[:i], p.alarms[i+1:]...)
			return true
		}
	}
	return false
}

func (a *alarm) Reset(d time.Duration) bool {
	p, wasSet := a.player, a.Stop()
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if a.at = p.at; d > 0 {
		a.at += d
	}
	p.alarms = append(p.alarms, a)
	sort.SliceStable(p.alarms, func(i, j int) bool { return p.alarms[i].at < p.alarms[j].at })
	return wasSet
}

func (p *player) now() time.Duration {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	return clockOrigin + p.at
}

func (p *player) afterFunc(d time.Duration, ring func()) funcTimer {
	a := &alarm{player: p, ring: ring}
	a.Reset(d)
	return a
}

// newTimer returns a timer that can't really be stopped. The client never reads a stopped one.
func (p *player) newTimer(d time.Duration) *time.Timer {
	timer, fired := time.NewTimer(24*time.Hour), make(chan time.Time, 1)
	timer.C = fired
	p.afterFunc(d, func() { fired <- time.Time{} })
	return timer
}

// expiring is a context whose timeout passes in virtual time.
type expiring struct {
	context.Context
	expired chan struct{}
}

func (e expiring) Err() error {
	select {
	case <-e.expired:
		return context.DeadlineExceeded
	default:
		return e.Context.Err()
	}
}

func (p *player) withTimeout(
	parent context.Context, d time.Duration,
) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancel(parent)
	ctx := expiring{inner, make(chan struct{})}
	p.afterFunc(d, func() {
		if inner.Err() == nil {
			close(ctx.expired)
			cancel()
		}
	})
	return ctx, cancel
}

// advance rings the alarms one at a time, so that no select has a random choice between them.
func (p *player) advance(to time.Duration) {
	for {
		settle()
		if len(p.alarms) == 0 || p.alarms[0].at > to {
			p.at = to
			return
		}
		next := p.alarms[0]
		p.alarms, p.at = p.alarms[1:], next.at
		go next.ring()
	}
}

var (
	stacks  = make([]byte, 8<<20)
	blocked = regexp.MustCompile(`^goroutine \d+ \[(select|chan |semacquire|sync\.)`)
)

// settle returns once all other goroutines are blocked, however long the machine takes to run them.
func settle() {
	for isBusy := true; isBusy; {
		runtime.Gosched()
		isBusy = false
		all := bytes.Split(stacks[:runtime.Stack(stacks, true)], []byte("\n\n"))
		for _, other := range all[1:] {
			isBusy = isBusy || !blocked.Match(other)
		}
	}
}
