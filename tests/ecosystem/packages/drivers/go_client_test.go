// The Go client's own idioms: contexts, callbacks and error types. go_test.py runs these tests with
// the address of a node in NODE, and that of an unrelated cell's node in UNRELATED_NODE.
package holdfast_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast"
)

const (
	cellHeader = "Holdfast-Cell"
	otherCell  = "0123456789abcdef"
)

var node, unrelatedNode = os.Getenv("NODE"), os.Getenv("UNRELATED_NODE")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// begin returns a context that limits how long a failing test takes.
func begin(t *testing.T) context.Context {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func connect(t *testing.T, endpoints ...string) *holdfast.Client {
	c := must(holdfast.Connect(holdfast.Config{Endpoints: endpoints, Logf: func(string, ...any) {}}))
	t.Cleanup(func() { c.Close() })
	return c
}

func codeOf(err error) string {
	var refusal *holdfast.Error
	if errors.As(err, &refusal) {
		return refusal.Code
	}
	return ""
}

func proxy(t *testing.T, handle http.HandlerFunc) string {
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server.URL
}

// forward passes on none of the node's headers, so its responses name no cell.
func forward(w http.ResponseWriter, r *http.Request, to string) {
	body := must(io.ReadAll(r.Body))
	asked := must(http.NewRequestWithContext(
		r.Context(), r.Method, "http://"+to+r.RequestURI, strings.NewReader(string(body))))
	asked.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(asked)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	defer response.Body.Close()
	w.WriteHeader(response.StatusCode)
	io.Copy(w, response.Body)
}

func pinOf(address string) string {
	response := must(http.Get("http://" + address + "/v1/status"))
	defer response.Body.Close()
	var status struct{ Cell string }
	must(0, json.NewDecoder(response.Body).Decode(&status))
	return "cell:" + status.Cell
}

func TestAValueKeepsItsBytesAndATermOutlivesTheContextOfItsCampaign(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for _, value := range []string{"", "a\x00ü\"<\uFFFD", "\xff\x00\xfe", "\xed\xa0\x80"} {
		waiting, cancel := context.WithCancel(ctx)
		g := must(c.Campaign(waiting, t.Name(), value, holdfast.WithReason("why")))
		cancel()
		got := must(c.Leader(ctx, t.Name()))
		if got == nil || got.Value != value || got.Token != g.Token() || got.Reason != "why" ||
			got.Owner.PID != os.Getpid() || g.Context().Err() != nil {
			t.Fatalf("%q gave %+v, and the grant's context has %v", value, got, g.Context().Err())
		}
		must(0, g.Release())
		if got := must(c.Leader(ctx, t.Name())); got != nil {
			t.Fatalf("%+v leads after resigning", got)
		}
	}
}

func TestATLSConfigRejectsAPlaintextEndpoint(t *testing.T) {
	config := holdfast.Config{Endpoints: []string{"http://" + node}, TLS: &tls.Config{}}
	_, err := holdfast.Connect(config)
	if err == nil || !strings.Contains(err.Error(), "write https://") {
		t.Fatal(err)
	}
}

func TestTheWordCellIsNotAnEndpoint(t *testing.T) {
	_, err := holdfast.Connect(holdfast.Config{Endpoints: []string{node, "Cell", otherCell}})
	if err == nil || !strings.Contains(err.Error(), "cell:ID") {
		t.Fatal(err)
	}
}

func TestATLSConfigIgnoresSocketsOnlyIfItHasACertificate(t *testing.T) {
	ctx := begin(t)
	socket, plain := "unix:"+path.Join(t.TempDir(), "s"), proxy(t, http.NotFound)
	get := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return nil, io.EOF }
	for config, usesSocket := range map[*tls.Config]bool{
		{}: true, {Certificates: []tls.Certificate{{}}}: false, {GetClientCertificate: get}: false,
	} {
		c := must(holdfast.Connect(holdfast.Config{
			Endpoints: []string{socket, strings.TrimPrefix(plain, "http://")}, TLS: config}))
		brief, cancel := context.WithTimeout(ctx, time.Second)
		_, err := c.Describe(brief, t.Name()) // the error names each endpoint
		cancel()
		c.Close()
		if err == nil || strings.Contains(err.Error(), socket) != usesSocket {
			t.Errorf("usesSocket is %v, but the error is %v", usesSocket, err)
		}
	}
}

func TestADeadlineNamesEachEndpointAndKeepsItsCause(t *testing.T) {
	ctx := begin(t)
	hang := func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-ctx.Done():
		}
	}
	silent := strings.TrimPrefix(proxy(t, hang), "http://")
	missing := "unix:" + path.Join(t.TempDir(), "s")
	describe := func(endpoints ...string) error {
		brief, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := connect(t, endpoints...).Describe(brief, t.Name())
		if !errors.Is(err, context.DeadlineExceeded) ||
			!strings.Contains(err.Error(), silent+": no response") {
			t.Fatal(err)
		}
		return err
	}
	if err := describe(silent); errors.Unwrap(err) != nil {
		t.Fatalf("%v has a cause", err)
	} else if timeout, ok := err.(net.Error); !ok || !timeout.Timeout() {
		t.Fatalf("%v is not a net.Error that reports a timeout", err)
	}
	err := describe(missing, silent)
	if !errors.Is(err, syscall.ENOENT) || !strings.Contains(err.Error(), missing+": ") {
		t.Fatal(err)
	}
}

func TestTryLockPrintsOneLineAndKeepsTheNodesMessage(t *testing.T) {
	const sent = "drained: a\nb; resending seq 1 returns this same response, so try again"
	ctx, c := begin(t), connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) != "acquire" {
			forward(w, r, node)
			return
		}
		w.WriteHeader(http.StatusConflict)
		fmt.Fprintf(w, `{"error":{"code":"wouldBlock","message":%q}}`, sent)
	}))
	_, err := c.TryLock(ctx, t.Name())
	var refusal *holdfast.Error
	if !errors.Is(err, holdfast.ErrLocked) || !errors.As(err, &refusal) || refusal.Message != sent ||
		!strings.HasSuffix(err.Error(), `: drained: a\nb`) {
		t.Fatal(err)
	}
}

func TestCampaignFailsForAValueThatIsTooLarge(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for _, size := range []int{64<<10 + 1, 8 << 20} {
		if _, err := c.Campaign(ctx, t.Name(), strings.Repeat("x", size)); codeOf(err) == "" {
			t.Errorf("%d bytes gave %v", size, err)
		}
	}
}

func TestCampaignRejectsTheOptionsOfOtherKindsOfLock(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	for _, option := range []holdfast.Option{holdfast.WithShared(), holdfast.WithNames("other"),
		holdfast.WithCapacity(2), holdfast.WithPermits(2)} {
		_, err := c.Campaign(ctx, t.Name(), "", option)
		if codeOf(err) != "invalidArgument" || !strings.Contains(err.Error(), "Campaign") {
			t.Error(err)
		}
	}
}

func TestTheCallbackMayUseTheClientChangeItsArgumentAndCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(begin(t))
	defer cancel()
	c := connect(t, node)
	var g *holdfast.Grant
	var seen []string
	err := c.Observe(ctx, t.Name(), func(leader *holdfast.Leader) {
		if leader != nil {
			seen = append(seen, leader.Value)
			*leader = holdfast.Leader{} // would hide the next vacancy, if the observer shared it
			must(0, g.Release())
		} else if seen = append(seen, "vacant"); g == nil {
			g = must(c.Campaign(ctx, t.Name(), "a"))
		} else {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) || fmt.Sprint(seen) != "[vacant a vacant]" {
		t.Fatal(err, seen)
	}
}

func TestTheErrorOfObserveSaysWhyItReturned(t *testing.T) {
	ctx, c := begin(t), connect(t, node)
	ignore := func(*holdfast.Leader) {}
	if err := c.Observe(ctx, "a//b", ignore); codeOf(err) != "invalidArgument" {
		t.Error(err)
	}
	brief, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	if err := c.Observe(brief, t.Name(), ignore); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
	err := c.Observe(ctx, t.Name(), func(*holdfast.Leader) { c.Close() })
	if !errors.Is(err, holdfast.ErrClosed) {
		t.Error(err)
	}
	if _, err := c.Leader(ctx, t.Name()); !errors.Is(err, holdfast.ErrClosed) {
		t.Error(err)
	}
}

func TestAnObserverOfANewCellFindsALeaderWhoseEventsWereCompacted(t *testing.T) {
	ctx, cancel := context.WithCancel(begin(t))
	defer cancel()
	c := connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/keys":
			fmt.Fprint(w, `{"revision":"0","items":[],"more":false}`)
		case "/v1/events":
			fmt.Fprint(w, `{"upto":"9","items":[],"more":false}`)
		default:
			forward(w, r, node)
		}
	}))
	err := c.Observe(ctx, t.Name(), func(leader *holdfast.Leader) {
		if leader == nil {
			must(c.Campaign(ctx, t.Name(), ""))
		} else {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

func TestWithoutTheHeaderAReadAsksTheAddressForItsCell(t *testing.T) {
	ctx := begin(t)
	must(connect(t, node).Campaign(ctx, t.Name(), "own"))
	own := proxy(t, func(w http.ResponseWriter, r *http.Request) { forward(w, r, node) })
	other := proxy(t, func(w http.ResponseWriter, r *http.Request) { forward(w, r, unrelatedNode) })
	withoutStatus := proxy(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/status" {
			http.NotFound(w, r)
		} else {
			forward(w, r, node)
		}
	})
	for _, endpoints := range [][]string{{other, own, pinOf(node)}, {withoutStatus, pinOf(node)}} {
		if got := must(connect(t, endpoints...).Leader(ctx, t.Name())); got == nil {
			t.Errorf("%v shows a vacancy", endpoints)
		}
	}
	_, err := connect(t, other, own).Leader(ctx, t.Name())
	if !errors.Is(err, holdfast.ErrUnavailable) {
		t.Errorf("two cells gave %v", err)
	}
}

func TestErrorKeepsTheTwoFieldsThatUnkeyedLiteralsRelyOn(t *testing.T) {
	got := fmt.Sprintf("%+v", holdfast.Error{Code: "a", Message: "b"})
	if got != "{Code:a Message:b}" {
		t.Error(got)
	}
}

func TestALossToAForeignCellStillWrapsThatCellsError(t *testing.T) {
	const reworded = `{"error":{"code":"leaseNotFound","message":"reworded"}}`
	for name, respond := range map[string]http.HandlerFunc{
		"text": func(w http.ResponseWriter, r *http.Request) { forward(w, r, unrelatedNode) },
		"header": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(cellHeader, otherCell)
			fmt.Fprint(w, `{"results":[`+reworded+`]}`)
		},
	} {
		respond := respond
		t.Run(name, func(t *testing.T) {
			ctx := begin(t)
			var isForeign atomic.Bool
			var singles atomic.Int32
			c := connect(t, proxy(t, func(w http.ResponseWriter, r *http.Request) {
				switch {
				case !isForeign.Load() || !strings.HasSuffix(r.URL.Path, "/renew"):
					forward(w, r, node)
				case r.URL.Path == "/v1/renew":
					respond(w, r)
				default:
					singles.Add(1)
				}
			}))
			g := must(c.Lock(ctx, t.Name(), holdfast.WithTTL(4*time.Second)))
			isForeign.Store(true)
			<-g.Context().Done()
			err := g.Release()
			if !errors.Is(err, holdfast.ErrLost) || codeOf(err) != "leaseNotFound" ||
				!strings.Contains(err.Error(), "before the deadline") || singles.Load() > 0 {
				t.Fatalf("%v, after %d single renewals", err, singles.Load())
			}
		})
	}
}

func TestImpatientCallersLeaveAFrozenFollowerWhileTheLeaderRespondsToChanges(t *testing.T) {
	ctx := begin(t)
	var isFrozen, leaderGotRead atomic.Bool
	leader := proxy(t, func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "release":
			isFrozen.Store(true)
		case "lock":
			leaderGotRead.Store(true)
		}
		forward(w, r, node)
	})
	follower := proxy(t, func(w http.ResponseWriter, r *http.Request) {
		if isFrozen.Load() {
			io.Copy(io.Discard, r.Body) // or the server wouldn't notice that the client has left
			<-r.Context().Done()
			return
		}
		w.Header().Set("Holdfast-Leader", strings.TrimPrefix(leader, "http://"))
		forward(w, r, node)
	})
	c := connect(t, follower, leader)
	pair := func() error {
		g, err := c.Lock(ctx, t.Name(), holdfast.WithTTL(time.Hour))
		if err != nil {
			return err
		}
		return g.Release()
	}
	for !isFrozen.Load() {
		must(0, pair())
	}
	go func() {
		for pair() == nil {
		}
	}()
	for calls := 0; !leaderGotRead.Load(); calls++ {
		if calls == 8 {
			t.Fatal("every read went to the frozen follower")
		}
		brief, cancel := context.WithTimeout(ctx, 300*time.Millisecond) // too brief to be overdue
		c.Describe(brief, t.Name())
		cancel()
	}
}

// The waiters' polls alone would occupy every descriptor, and each later call needs a session.
func TestPollsLeaveDescriptorsForOpeningSessions(t *testing.T) {
	const waiters = 600
	ctx := begin(t)
	if address := os.Getenv("CROWDED_CELL"); address != "" { // in the child process
		must(0, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 48, Max: 48}))
		c, failures := connect(t, address), make(chan error)
		for i := 0; i < waiters; i++ {
			go func() {
				_, err := c.Lock(ctx, "taken", holdfast.WithTTL(time.Hour))
				failures <- err
			}()
			time.Sleep(5 * time.Millisecond) // so that the first ones poll before the last arrive
		}
		t.Fatal(<-failures)
	}

	var opened, queued atomic.Int32
	var isQueued sync.Map
	ctx, stopChild := context.WithCancel(ctx)
	defer stopChild()
	child := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
	cell := proxy(t, func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "sessions":
			fmt.Fprintf(w, `{"session":"%s-%d","validForMs":3600000}`, otherCell, opened.Add(1))
		case "renew":
			fmt.Fprint(w, `{"results":[{"validForMs":3600000}]}`)
		case "acquire":
			if _, isPoll := isQueued.LoadOrStore(r.URL.Path, true); isPoll {
				time.Sleep(700 * time.Millisecond)
			} else if queued.Add(1) == waiters {
				stopChild()
			}
			w.WriteHeader(http.StatusLocked)
			fmt.Fprint(w, `{"error":{"code":"queued"},"validForMs":3600000}`)
		default:
			http.NotFound(w, r)
		}
	})
	child.Env = append(os.Environ(), "CROWDED_CELL="+cell)
	if output, _ := child.CombinedOutput(); queued.Load() < waiters {
		t.Fatalf("%d calls opened a session, and %d queued: %s", opened.Load(), queued.Load(), output)
	}
}
